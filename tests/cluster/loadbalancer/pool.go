package loadbalancer

import (
	"net/netip"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

// pool tracks which Service has which address.
type pool struct {
	addresses netip.Prefix
	assigned  map[types.UID]netip.Addr
	// last is the latest address that the pool chose. It chooses round-robin, so that a late client does not reach a new
	// Service.
	last netip.Addr
}

func newPool(addresses netip.Prefix) *pool {
	return &pool{addresses: addresses, last: addresses.Addr()}
}

// assign returns the address of each Service and releases all other addresses. A Service keeps its address unless it
// requests another one. It gets none while the requested address is in use or outside the pool.
func (p *pool) assign(services []*v1.Service) map[types.UID]netip.Addr {
	previous := p.assigned
	p.assigned = map[types.UID]netip.Addr{}
	used := map[netip.Addr]bool{}
	take := func(service *v1.Service, address netip.Addr) {
		if !p.assigned[service.UID].IsValid() && p.addresses.Contains(address) && !used[address] {
			p.assigned[service.UID], used[address] = address, true
		}
	}
	for _, service := range services {
		if address, requested := previous[service.UID], service.Spec.LoadBalancerIP; requested == "" || requested == address.String() {
			take(service, address)
		}
	}
	for _, service := range services {
		if address, err := netip.ParseAddr(service.Spec.LoadBalancerIP); err == nil {
			take(service, address)
		}
	}
	for _, service := range services {
		if service.Spec.LoadBalancerIP == "" && !p.assigned[service.UID].IsValid() {
			take(service, p.nextFree(used))
		}
	}
	return p.assigned
}

// nextFree returns an unused address, or the zero address if there is none.
func (p *pool) nextFree(used map[netip.Addr]bool) netip.Addr {
	for range len(used) + 1 {
		if p.last = p.last.Next(); !p.addresses.Contains(p.last) {
			p.last = p.addresses.Addr().Next()
		}
		if !used[p.last] {
			return p.last
		}
	}
	return netip.Addr{}
}
