// Package loadbalancer assigns addresses to LoadBalancer Services, as a cloud provider would.
package loadbalancer

import (
	"context"
	"net/netip"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
)

// retryInterval is the delay before a failed status update is repeated.
const retryInterval = 200 * time.Millisecond

// Run keeps the status of all LoadBalancer Services up to date until the context is done.
func Run(ctx context.Context, client kubernetes.Interface, addresses netip.Prefix) {
	changed := make(chan struct{}, 1)
	notify := func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	all := client.CoreV1().RESTClient()
	store, informer := cache.NewInformerWithOptions(cache.InformerOptions{
		ListerWatcher: cache.NewFilteredListWatchFromClient(all, "services", metav1.NamespaceAll, func(*metav1.ListOptions) {}),
		ObjectType:    &v1.Service{},
		Handler: cache.ResourceEventHandlerFuncs{
			AddFunc: func(any) { notify() }, UpdateFunc: func(any, any) { notify() }, DeleteFunc: func(any) { notify() },
		},
	})
	go informer.RunWithContext(ctx)
	pool := newPool(addresses)
	for {
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
		var services []*v1.Service
		for _, object := range store.List() {
			// A Service with a class belongs to another implementation.
			if service := object.(*v1.Service); service.Spec.Type == v1.ServiceTypeLoadBalancer && service.Spec.LoadBalancerClass == nil {
				services = append(services, service)
			}
		}
		assigned := pool.assign(services)
		for _, service := range services {
			if err := publish(ctx, client, service, assigned[service.UID]); err != nil {
				klog.Infof("set the address of the Service %s/%s: %v", service.Namespace, service.Name, err)
				time.AfterFunc(retryInterval, notify)
			}
		}
	}
}

// publish writes the address to the Service's status. The zero address clears the status.
func publish(ctx context.Context, client kubernetes.Interface, service *v1.Service, address netip.Addr) error {
	var want []v1.LoadBalancerIngress
	if address.IsValid() {
		want = []v1.LoadBalancerIngress{{IP: address.String()}}
	}
	if have := service.Status.LoadBalancer.Ingress; len(have) == len(want) && (len(want) == 0 || have[0].IP == want[0].IP) {
		return nil
	}
	service = service.DeepCopy()
	service.Status.LoadBalancer.Ingress = want
	_, err := client.CoreV1().Services(service.Namespace).UpdateStatus(ctx, service, metav1.UpdateOptions{})
	return err
}
