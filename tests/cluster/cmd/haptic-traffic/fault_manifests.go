package main

import (
	"fmt"
	"maps"
)

type object = map[string]any

// manifests returns the scenario's route, its Service, and an EndpointSlice for each pod.
func (s *scenario) manifests(address string) []object {
	port := object{"name": "http", "port": 80, "appProtocol": s.protocol.appProtocol}
	manifests := []object{manifest("v1", "Service", s.name, object{"spec": object{"ports": []object{port}}})}
	for index, pod := range s.pods {
		slice := manifest("discovery.k8s.io/v1", "EndpointSlice", fmt.Sprintf("%s-%d", s.name, index), object{
			"addressType": "IPv4",
			"ports":       []object{{"name": "http", "port": pod.port}},
			"endpoints":   []object{{"addresses": []string{address}}},
		})
		slice["metadata"].(object)["labels"] = object{"kubernetes.io/service-name": s.name}
		manifests = append(manifests, slice)
	}
	if s.kind.rule == nil {
		return append(manifests, s.ingress())
	}
	return append(manifests, s.httpRoute())
}

func (s *scenario) ingress() object {
	path := object{"path": "/", "pathType": "Prefix", "backend": object{"service": object{"name": s.name, "port": object{"number": 80}}}}
	ingress := manifest("networking.k8s.io/v1", "Ingress", s.name, object{"spec": object{
		"ingressClassName": "haptic",
		"rules":            []object{{"host": s.name + ".test", "http": object{"paths": []object{path}}}},
	}})
	annotations := object{"haptic.rs/backend-protocol": s.protocol.name}
	maps.Copy(annotations, s.kind.annotations)
	ingress["metadata"].(object)["annotations"] = annotations
	return ingress
}

func (s *scenario) httpRoute() object {
	rule := object{"backendRefs": []object{{"name": s.name, "port": 80}}}
	maps.Copy(rule, s.kind.rule)
	return manifest("gateway.networking.k8s.io/v1", "HTTPRoute", s.name, object{"spec": object{
		"parentRefs": []object{{"name": "edge"}},
		"hostnames":  []string{s.name + ".test"},
		"rules":      []object{rule},
	}})
}

func manifest(version, kind, name string, fields object) object {
	maps.Copy(fields, object{"apiVersion": version, "kind": kind, "metadata": object{"name": name, "namespace": "shop"}})
	return fields
}
