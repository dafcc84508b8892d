package loadbalancer

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

func TestPoolAssignsKeepsAndReleasesAddresses(t *testing.T) {
	pool := newPool(netip.MustParsePrefix("10.0.0.0/30"))
	// Each Service is NAME or NAME=REQUESTED.
	for _, step := range []struct{ claim, services, want string }{
		{"a request comes first", "a b=10.0.0.1", "map[a:10.0.0.2 b:10.0.0.1]"},
		{"a used address is not taken away", "c=10.0.0.2 a b=10.0.0.1", "map[a:10.0.0.2 b:10.0.0.1]"},
		{"a released address is available", "c=10.0.0.2", "map[c:10.0.0.2]"},
		{"an unusable request gets nothing", "c=10.0.1.1 d=nonsense", "map[]"},
		{"the pool wraps around and runs out", "e f g h", "map[e:10.0.0.3 f:10.0.0.1 g:10.0.0.2]"},
	} {
		var services []*v1.Service
		for _, text := range strings.Fields(step.services) {
			name, requested, _ := strings.Cut(text, "=")
			service := &v1.Service{Spec: v1.ServiceSpec{LoadBalancerIP: requested}}
			service.UID = types.UID(name)
			services = append(services, service)
		}
		if got := fmt.Sprint(pool.assign(services)); got != step.want {
			t.Errorf("%s: got %s, want %s", step.claim, got, step.want)
		}
	}
}
