package quipu.suites;

import java.util.Collection;
import java.util.List;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.common.message.DescribeDelegationTokenRequestData;
import org.apache.kafka.common.message.DescribeDelegationTokenResponseData;
import org.apache.kafka.common.message.DescribeUserScramCredentialsRequestData;
import org.apache.kafka.common.message.DescribeUserScramCredentialsResponseData;
import org.apache.kafka.common.requests.DescribeDelegationTokenResponse;
import org.apache.kafka.common.security.scram.ScramCredential;
import org.apache.kafka.common.security.token.delegation.DelegationToken;
import org.apache.kafka.common.security.token.delegation.TokenInformation;
import org.apache.kafka.security.CredentialProvider;

/** The SCRAM users and delegation tokens that one broker knows. */
public record CredentialView(QuipuNode node) {
    /** Stands for the method of Kafka's token cache. */
    public Collection<TokenInformation> tokens() {
        var request = new DescribeDelegationTokenRequestData().setOwners(null);
        var response = node.ask(request, DescribeDelegationTokenResponseData.class);
        return new DescribeDelegationTokenResponse(response).tokens().stream().map(DelegationToken::tokenInfo).toList();
    }

    /** Returns a provider that has the broker's users as of now. No request tells their keys, so those are empty. */
    public CredentialProvider provider() {
        CredentialProvider provider = new CredentialProvider(List.of("SCRAM-SHA-256", "SCRAM-SHA-512"), null);

        var request = new DescribeUserScramCredentialsRequestData().setUsers(null);
        for (var user : node.ask(request, DescribeUserScramCredentialsResponseData.class).results()) {
            for (var info : user.credentialInfos()) {
                var credential = new ScramCredential(new byte[0], new byte[0], new byte[0], info.iterations());
                provider.updateCredential(ScramMechanism.fromType(info.mechanism()), user.user(), credential);
            }
        }
        return provider;
    }
}
