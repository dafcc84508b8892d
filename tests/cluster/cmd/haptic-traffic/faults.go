package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"
)

// The time in which a condition must hold on a busy machine.
const faultTimeout = 20 * time.Second

type protocol struct {
	name, appProtocol string
	tls, http2, grpc  bool
}

var protocols = []protocol{
	{name: "http", appProtocol: "http"},
	{name: "https", appProtocol: "https", tls: true},
	{name: "h2c", appProtocol: "kubernetes.io/h2c", http2: true},
	{name: "h2", appProtocol: "grpcs", http2: true, tls: true},
	{name: "grpc", appProtocol: "grpc", http2: true, grpc: true},
	{name: "grpcs", appProtocol: "grpcs", http2: true, grpc: true, tls: true},
}

// routeKind is an Ingress with annotations, or an HTTPRoute with these fields in its rule.
type routeKind struct {
	name        string
	annotations object
	rule        object
	// retriesMore is set if HAProxy also retries on a status or a timeout, which rules out a retry of a POST over HTTP/2.
	retriesMore bool
}

var routeKinds = []routeKind{
	{name: "plain", annotations: object{}},
	{name: "metered", annotations: object{"haptic.rs/bandwidth-limit": "1g"}},
	{name: "retry-on", annotations: object{"haptic.rs/retry-on": "conn-failure empty-response 503"}, retriesMore: true},
	{name: "retry", rule: object{"retry": object{"attempts": 2}}},
	{name: "timed", rule: object{"timeouts": object{"request": "30s"}}},
}

// faults is the table. Each row runs for each protocol and kind of route, on a Service with two pods of its own.
var faults = []struct {
	name  string
	check func(*scenario) error
}{
	{"refuses", func(s *scenario) error { return s.failsOver((*pod).refuse) }},
	{"vanishes", func(s *scenario) error { return s.failsOver((*pod).vanish) }},
	{"dies", func(s *scenario) error {
		return errors.Join(
			s.runsOnce(behaviour{Dies: true}, http.StatusBadGateway),
			s.runsOnce(behaviour{Interim: []int{100}, Dies: true}, http.StatusBadGateway),
			s.runsOnce(behaviour{Interim: []int{102, 102}, Dies: true}, http.StatusBadGateway),
			s.runsOnce(behaviour{Interim: []int{103}, Dies: true}, http.StatusBadGateway),
		)
	}},
	{"lives", func(s *scenario) error {
		return errors.Join(s.runsOnce(behaviour{Interim: []int{102, 103}}, http.StatusOK), s.closesIdleConnections())
	}},
}

// scenario is one cell of the table.
type scenario struct {
	name     string
	protocol protocol
	kind     routeKind
	check    func(*scenario) error
	pods     [2]*pod
	runs     *runLog
	// clients has an HTTP/1.1 and an HTTP/2 client, or one for gRPC.
	clients []client
}

// checkFaults starts the pods and prints their manifests. After a line of input, it runs the table and prints the failures.
// The proxy listens on 8080, and on 8090 for the Gateway shop/edge.
func checkFaults(args []string) error {
	flags := flag.NewFlagSet("faults", flag.ContinueOnError)
	address := flags.String("address", "", "the IP address of the proxy and the pods")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *address == "" || flags.NArg() > 0 {
		return errors.New(usage)
	}

	var scenarios []*scenario
	var manifests []object
	for _, protocol := range protocols {
		for _, kind := range routeKinds {
			for _, fault := range faults {
				s := &scenario{name: protocol.name + "-" + kind.name + "-" + fault.name, protocol: protocol, kind: kind, check: fault.check}
				if err := s.start(*address); err != nil {
					return err
				}
				scenarios, manifests = append(scenarios, s), append(manifests, s.manifests(*address)...)
			}
		}
	}
	if err := json.NewEncoder(os.Stdout).Encode(manifests); err != nil {
		return err
	}
	if _, err := bufio.NewReader(os.Stdin).ReadString('\n'); err != nil {
		return err
	}

	failures := make([]string, len(scenarios))
	var group sync.WaitGroup
	slots := make(chan struct{}, 16)
	for index, s := range scenarios {
		group.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			if err := s.check(s); err != nil {
				failures[index] = fmt.Sprintf("%s: %v", s.name, err)
			}
		})
	}
	group.Wait()
	fmt.Printf("failures: %q\n", slices.DeleteFunc(failures, func(failure string) bool { return failure == "" }))
	return nil
}

func (s *scenario) start(address string) (err error) {
	s.runs = new(runLog)
	for index := range s.pods {
		if s.pods[index], err = startPod(address, s.protocol, s.runs); err != nil {
			return err
		}
	}
	proxy := address + ":8080"
	if s.kind.rule != nil {
		proxy = address + ":8090"
	}
	s.clients, err = newClients(proxy, s.name+".test", s.protocol)
	return err
}

// failsOver breaks a pod that has served requests. Every request must then run once, on the other pod.
func (s *scenario) failsOver(breakPod func(*pod) error) error {
	if err := waitFor("both pods serve", func() bool {
		s.send(s.clients[0], small, behaviour{})
		return s.pods[0].hasServed.Load() && s.pods[1].hasServed.Load()
	}); err != nil {
		return err
	}
	if err := errors.Join(s.pods[1].disconnect(), breakPod(s.pods[1])); err != nil {
		return err
	}

	// These start before a health check can notice, and several reach each pod.
	var group sync.WaitGroup
	results := make([]error, 12)
	for index := range results {
		group.Go(func() {
			shape := shapes[index/4]
			got := s.send(s.clients[index/2%len(s.clients)], shape, behaviour{})
			mayFail := s.protocol.http2 && (shape != small || s.kind.retriesMore)
			if !got.is(http.StatusOK, 1) && !(mayFail && got.is(http.StatusBadGateway, 0)) {
				results[index] = fmt.Errorf("a first %s request: %v", shape, got)
			}
		})
	}
	group.Wait()
	if err := errors.Join(results...); err != nil {
		return err
	}

	return waitFor("requests of every shape avoid the dead pod", func() bool {
		return !slices.ContainsFunc(slices.Repeat(shapes, 2), func(shape shape) bool {
			return !s.send(s.clients[0], shape, behaviour{}).is(http.StatusOK, 1)
		})
	})
}

// runsOnce sends requests from each client until one has arrived on a reused connection.
func (s *scenario) runsOnce(pod behaviour, status int) error {
	for _, client := range s.clients {
		var failure error
		err := waitFor("a connection is reused", func() bool {
			got := s.send(client, small, pod)
			if !got.is(status, 1) {
				failure = fmt.Errorf("%s, %+v: %v", client.name(), pod, got)
			}
			for range s.pods {
				s.send(client, small, behaviour{})
			}
			return failure != nil || got.wasReused
		})
		if err := errors.Join(failure, err); err != nil {
			return err
		}
	}
	return nil
}

// closesIdleConnections expects the proxy to be faster than Node.js and Apache.
func (s *scenario) closesIdleConnections() error {
	// HAProxy counts a health check as a use of a connection.
	var kept int32
	if s.protocol.http2 {
		kept = 1
	}
	start := time.Now()
	err := waitFor("idle connections close", func() bool { return max(s.pods[0].open.Load(), s.pods[1].open.Load()) <= kept })
	if idle := time.Since(start); err == nil && idle >= 5*time.Second {
		return fmt.Errorf("a connection was idle for %v", idle)
	}
	return err
}

func waitFor(claim string, holds func() bool) error {
	for deadline := time.Now().Add(faultTimeout); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			return fmt.Errorf("timed out waiting until %s", claim)
		}
	}
	return nil
}
