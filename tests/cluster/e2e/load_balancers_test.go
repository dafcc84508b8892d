package e2e

import (
	"strings"
	"testing"
	"time"
)

func TestLoadBalancerGetsAReachableAddress(t *testing.T) {
	n := newNamespace(t)
	n.apply(strings.Replace(web, "NodePort", "LoadBalancer", 1) + `---
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  terminationGracePeriodSeconds: 0
  containers: [{name: client, image: shell, args: ["until curl -sf -m 1 http://10.99.200.1/from-a-pod; do sleep 0.2; done; sleep 600"]}]
`)
	const address = "{.status.loadBalancer.ingress[*].ip}"
	n.eventually(30*time.Second, func() string {
		assigned := n.field("service/web", address)
		if !strings.HasPrefix(assigned, "10.99.") {
			return "the address is " + assigned
		}
		if _, err := n.get("http://" + assigned + "/"); err != nil {
			return err.Error()
		}
		return ""
	})

	n.kubectl("patch", "service/web", "-p", `{"spec": {"loadBalancerIP": "10.99.200.1"}}`)
	n.awaitField(10*time.Second, "service/web", address, "10.99.200.1")
	n.awaitLog(15*time.Second, "client", "client", "/from-a-pod")

	n.kubectl("patch", "service/web", "-p", `{"spec": {"loadBalancerIP": "10.98.0.1"}}`)
	n.awaitField(10*time.Second, "service/web", address, "")
}
