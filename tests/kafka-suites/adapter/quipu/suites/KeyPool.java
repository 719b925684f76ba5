package quipu.suites;

import java.security.GeneralSecurityException;
import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.security.KeyPairGeneratorSpi;
import java.security.Provider;
import java.security.SecureRandom;
import java.security.Security;

/**
 * A generator of RSA keys that hands out a few keys in turn.
 *
 * <p>Tests with TLS make a certificate for each client and each broker, and a new key takes a second. Certificates with the same
 * key still differ in their subjects and signatures.
 */
public final class KeyPool extends KeyPairGeneratorSpi {
    private static final KeyPair[] KEYS = new KeyPair[3];

    private static int next;

    static void install() {
        Provider provider = new Provider("KeyPool", "1", "RSA keys that repeat") {
            private static final long serialVersionUID = 1;
        };
        provider.put("KeyPairGenerator.RSA", KeyPool.class.getName());
        Security.insertProviderAt(provider, 1);
    }

    /** Ignores the size: the tests ask for 2048 bits. */
    @Override
    public void initialize(int bits, SecureRandom random) {}

    @Override
    public KeyPair generateKeyPair() {
        synchronized (KEYS) {
            int index = next++ % KEYS.length;
            if (KEYS[index] == null) {
                KEYS[index] = newKey();
            }
            return KEYS[index];
        }
    }

    private static KeyPair newKey() {
        try {
            KeyPairGenerator generator = KeyPairGenerator.getInstance("RSA", "SunRsaSign");
            generator.initialize(2048);
            return generator.generateKeyPair();
        } catch (GeneralSecurityException e) {
            throw new IllegalStateException(e);
        }
    }
}
