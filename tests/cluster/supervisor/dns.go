package supervisor

import (
	"context"
	"fmt"
	"time"

	v1 "k8s.io/api/core/v1"
	discovery "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"haptic.rs/cluster/network"
)

// createDNSService creates the Service for CoreDNS, which runs outside any pod and listens on the first node.
func createDNSService(ctx context.Context, client kubernetes.Interface, addresses network.Addresses) error {
	// The API server creates the system namespaces shortly after it becomes ready.
	for {
		_, err := client.CoreV1().Namespaces().Get(ctx, metav1.NamespaceSystem, metav1.GetOptions{})
		if err == nil {
			break
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for the namespace %s: %w", metav1.NamespaceSystem, err)
		case <-time.After(20 * time.Millisecond):
		}
	}
	labels := map[string]string{"k8s-app": "kube-dns"}
	udp, tcp, port := v1.ProtocolUDP, v1.ProtocolTCP, int32(53)
	nameUDP, nameTCP := "dns", "dns-tcp"
	service := &v1.Service{
		ObjectMeta: metav1.ObjectMeta{Name: "kube-dns", Namespace: metav1.NamespaceSystem, Labels: labels},
		Spec: v1.ServiceSpec{ClusterIP: addresses.DNSService().String(), Ports: []v1.ServicePort{
			{Name: nameUDP, Protocol: udp, Port: port}, {Name: nameTCP, Protocol: tcp, Port: port},
		}},
	}
	if _, err := client.CoreV1().Services(service.Namespace).Create(ctx, service, metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("create the DNS Service: %w", err)
	}

	ready := true
	family := discovery.AddressTypeIPv4
	if addresses.Is6() {
		family = discovery.AddressTypeIPv6
	}
	slice := &discovery.EndpointSlice{
		ObjectMeta: metav1.ObjectMeta{Name: "kube-dns", Namespace: service.Namespace, Labels: map[string]string{
			discovery.LabelServiceName: service.Name, discovery.LabelManagedBy: "haptic-cluster",
		}},
		AddressType: family,
		Endpoints:   []discovery.Endpoint{{Addresses: []string{addresses.Node(0).String()}, Conditions: discovery.EndpointConditions{Ready: &ready}}},
		Ports:       []discovery.EndpointPort{{Name: &nameUDP, Protocol: &udp, Port: &port}, {Name: &nameTCP, Protocol: &tcp, Port: &port}},
	}
	if _, err := client.DiscoveryV1().EndpointSlices(service.Namespace).Create(ctx, slice, metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("create the DNS EndpointSlice: %w", err)
	}
	return nil
}
