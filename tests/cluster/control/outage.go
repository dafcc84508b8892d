package control

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"time"
)

const apiServer = "kube-apiserver"

// longOutage is the API server downtime after which its clients back off for up to 30 s between retries.
const longOutage = 5 * time.Second

// dnsOverlap is how long the old CoreDNS keeps serving while its replacement syncs with the API server.
const dnsOverlap = 3 * time.Second

var emptyEndpointChain = regexp.MustCompile(`chain (endpoint-\S+) \{\s*\}`)

// stop stops a component. For the API server, it also records the start of the outage.
func (p *Plane) stop(ctx context.Context, process *Process, signal syscall.Signal) {
	process.Stop(ctx, signal)
	if process.Name == apiServer {
		p.outage.Store(time.Now().UnixNano())
	}
}

// restart starts a stopped component. After a long API server outage it also restarts the API server's clients, so that
// their backoff does not distort what a test measures.
func (p *Plane) restart(ctx context.Context, process *Process) error {
	if err := process.Start(); err != nil || process.Name != apiServer {
		return err
	}
	if err := p.WaitReady(ctx); err != nil {
		return err
	}
	startedAt := p.outage.Swap(0)
	if startedAt == 0 || time.Since(time.Unix(0, startedAt)) < longOutage {
		return nil
	}
	// A kubelet keeps running, because a restart would make its pods unready.
	for _, client := range p.processes {
		if client == process || !strings.HasPrefix(client.Name, "kube-") || client.Pid() == 0 {
			continue
		}
		client.Stop(ctx, syscall.SIGKILL)
		if strings.HasPrefix(client.Name, "kube-proxy") {
			if err := deleteEmptyEndpointChains(client, p.cfg.Addresses.Family()); err != nil {
				return err
			}
		}
		if err := client.Start(); err != nil {
			return err
		}
	}
	// DNS must stay available throughout.
	return p.byName["coredns"].Replace(dnsOverlap)
}

// deleteEmptyEndpointChains deletes the chains that kube-proxy has flushed but not yet deleted. After a restart, version
// 1.34 would take such a chain for a complete one, and its endpoint would be unreachable when it returns.
func deleteEmptyEndpointChains(proxy *Process, family string) error {
	rules, err := proxy.inside("nft", "list", "table", family, "kube-proxy").Output()
	if err != nil {
		return fmt.Errorf("list the rules of kube-proxy: %w", err)
	}
	for _, match := range emptyEndpointChain.FindAllStringSubmatch(string(rules), -1) {
		if output, err := proxy.inside("nft", "delete", "chain", family, "kube-proxy", match[1]).CombinedOutput(); err != nil {
			return fmt.Errorf("delete the chain %s: %w: %s", match[1], err, output)
		}
	}
	return nil
}
