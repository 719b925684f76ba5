// An idempotent producer writes a record once, although its answer is lost.
package orders

import (
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestLostAnswer(t *testing.T) {
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}

	quipu := exec.Command("quipu", "dev", "--ephemeral", "--listen=127.0.0.1:0", "--format=json", "--topic=orders:1")
	quipu.Stderr = t.Output()
	stdout, _ := quipu.StdoutPipe()
	check(quipu.Start())
	t.Cleanup(func() { quipu.Process.Signal(os.Interrupt); quipu.Wait() })
	var ready map[string]any
	check(json.NewDecoder(stdout).Decode(&ready))
	bootstrap := ready["bootstrap"].(string)

	fault, _ := http.NewRequest("POST", ready["faults_url"].(string)+"/faults", strings.NewReader(`{"fault": "lose-answer"}`))
	fault.Header.Set("Authorization", "Bearer "+ready["faults_token"].(string))
	if answer, err := http.DefaultClient.Do(fault); err != nil || answer.StatusCode != 200 {
		t.Fatal(answer, err)
	}

	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(bootstrap, ",")...))
	check(err)
	defer client.Close()
	check(client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Key: []byte("order-1")}).FirstErr())
	check(exec.Command("quipu", "audit", "orders", "--id-key", "-b", bootstrap).Run())
}
