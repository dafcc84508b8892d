package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	idHeader        = "x-test-id"
	behaviourHeader = "x-test-behaviour"
)

// behaviour is what a pod does with a request.
type behaviour struct {
	// Interim has the statuses of the interim responses.
	Interim []int
	// Dies closes the connection instead of sending the final response.
	Dies bool
}

// runLog records, for each request ID, whether each of its runs had a reused connection.
type runLog struct {
	mutex sync.Mutex
	runs  map[string][]bool
}

func (l *runLog) add(id string, isReused bool) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.runs == nil {
		l.runs = map[string][]bool{}
	}
	l.runs[id] = append(l.runs[id], isReused)
}

func (l *runLog) get(id string) []bool {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.runs[id]
}

type pod struct {
	listener  *net.TCPListener
	port      int
	hasServed atomic.Bool
	// connections maps each open net.Conn to its *podConnection.
	connections sync.Map
	// open counts the connections that have had a request, unlike those of health checks.
	open atomic.Int32
}

type podConnection struct {
	net.Conn
	isUsed atomic.Bool
}

type connectionKey struct{}

func startPod(address string, protocol protocol, runs *runLog) (*pod, error) {
	// Multipath TCP supports no socket filter.
	var options net.ListenConfig
	options.SetMultipathTCP(false)
	listener, err := options.Listen(context.Background(), "tcp", address+":0")
	if err != nil {
		return nil, err
	}
	p := &pod{listener: listener.(*net.TCPListener), port: listener.Addr().(*net.TCPAddr).Port}
	config := &http.Server{Handler: p.handler(protocol, runs), Protocols: new(http.Protocols), ErrorLog: log.New(io.Discard, "", 0)}
	config.Protocols.SetHTTP1(!protocol.http2)
	config.Protocols.SetHTTP2(protocol.http2)
	config.Protocols.SetUnencryptedHTTP2(protocol.http2)

	config.ConnContext = func(ctx context.Context, accepted net.Conn) context.Context {
		connection := &podConnection{Conn: accepted}
		p.connections.Store(accepted, connection)
		return context.WithValue(ctx, connectionKey{}, connection)
	}
	config.ConnState = func(accepted net.Conn, state http.ConnState) {
		if state != http.StateClosed {
			return
		}
		if connection, found := p.connections.LoadAndDelete(accepted); found && connection.(*podConnection).isUsed.Load() {
			p.open.Add(-1)
		}
	}

	server := &httptest.Server{Listener: listener, Config: config, EnableHTTP2: protocol.http2}
	if protocol.tls {
		server.StartTLS()
	} else {
		server.Start()
	}
	return p, nil
}

func (p *pod) handler(protocol protocol, runs *runLog) http.HandlerFunc {
	grpc := grpcHandler()
	return func(w http.ResponseWriter, r *http.Request) {
		connection := r.Context().Value(connectionKey{}).(*podConnection)
		isReused := connection.isUsed.Swap(true)
		if !isReused {
			p.open.Add(1)
		}
		p.hasServed.Store(true)
		runs.add(r.Header.Get(idHeader), isReused)

		var wanted behaviour
		// Without a valid header, the pod responds normally.
		_ = json.Unmarshal([]byte(r.Header.Get(behaviourHeader)), &wanted)
		if !protocol.grpc {
			// An error means that the proxy has disconnected.
			_, _ = io.Copy(io.Discard, r.Body)
		}
		for _, status := range wanted.Interim {
			w.WriteHeader(status)
			// The proxy must read each response on its own.
			time.Sleep(30 * time.Millisecond)
		}
		if wanted.Dies {
			connection.Close()
		} else if protocol.grpc {
			grpc(w, r)
		}
	}
}

// disconnect ends the idle connections, and waits until the proxy has closed its side.
func (p *pod) disconnect() error {
	for accepted := range p.connections.Range {
		if secured, isTLS := accepted.(*tls.Conn); isTLS {
			accepted = secured.NetConn()
		}
		// An error means that the connection is already closed.
		_ = accepted.(*net.TCPConn).CloseWrite()
	}
	return waitFor("the proxy disconnects", func() bool { return p.open.Load() == 0 })
}

// refuse makes the kernel reset each new connection.
func (p *pod) refuse() error {
	return p.listener.Close()
}

// vanish makes the kernel drop each packet for the listener, as if its node were lost.
func (p *pod) vanish() error {
	socket, err := p.listener.SyscallConn()
	if err != nil {
		return err
	}
	dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	if controlErr := socket.Control(func(descriptor uintptr) {
		err = unix.SetsockoptSockFprog(int(descriptor), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll)
	}); controlErr != nil {
		return controlErr
	}
	return err
}
