package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// shape is the form of a request's body.
type shape string

const (
	small  shape = "small"
	large  shape = "large"
	stream shape = "streaming"
)

var shapes = []shape{small, large, stream}

func (s shape) text() string {
	if s == large {
		return strings.Repeat("large ", 50_000)
	}
	return "hello"
}

type client interface {
	name() string
	// post returns the HTTP status.
	post(ctx context.Context, shape shape, headers map[string]string) (int, error)
}

// outcome is what the client and the pods have seen of a request.
type outcome struct {
	status    int
	err       error
	runs      int
	wasReused bool
}

func (o outcome) is(status, runs int) bool {
	return o.status == status && o.runs == runs
}

func (o outcome) String() string {
	return fmt.Sprintf("status %d, %d runs, error %v", o.status, o.runs, o.err)
}

func (s *scenario) send(client client, shape shape, wanted behaviour) outcome {
	ctx, cancel := context.WithTimeout(context.Background(), clientTimeout)
	defer cancel()
	id := rand.Text()
	encoded, err := json.Marshal(wanted)
	if err != nil {
		return outcome{err: err}
	}

	status, err := client.post(ctx, shape, map[string]string{idHeader: id, behaviourHeader: string(encoded)})
	runs := s.runs.get(id)
	return outcome{status: status, err: err, runs: len(runs), wasReused: slices.Contains(runs, true)}
}

func newClients(proxy, host string, protocol protocol) ([]client, error) {
	if protocol.grpc {
		connection, err := grpc.NewClient("passthrough:///"+proxy,
			grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithAuthority(host), grpc.WithNoProxy())
		return []client{grpcClient{connection}}, err
	}
	var http1, http2 http.Protocols
	http1.SetHTTP1(true)
	http2.SetUnencryptedHTTP2(true)
	return []client{
		httpClient{proxy, host, &http.Transport{Protocols: &http1}},
		httpClient{proxy, host, &http.Transport{Protocols: &http2}},
	}, nil
}

// httpClient repeats a request after REFUSED_STREAM, as net/http does for everyone.
type httpClient struct {
	proxy, host string
	transport   *http.Transport
}

func (c httpClient) name() string {
	return c.transport.Protocols.String()
}

func (c httpClient) post(ctx context.Context, shape shape, headers map[string]string) (int, error) {
	var body io.Reader = strings.NewReader(shape.text())
	if shape == stream {
		body = io.MultiReader(body, delayedEnd{})
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+c.proxy, body)
	if err != nil {
		return 0, err
	}
	request.Host = c.host
	for name, value := range headers {
		request.Header.Set(name, value)
	}

	response, err := c.transport.RoundTrip(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	return response.StatusCode, err
}

// delayedEnd keeps a body open until the proxy has started to forward it.
type delayedEnd struct{}

func (delayedEnd) Read([]byte) (int, error) {
	time.Sleep(50 * time.Millisecond)
	return 0, io.EOF
}

type grpcClient struct {
	connection *grpc.ClientConn
}

func (grpcClient) name() string {
	return "gRPC"
}

func (c grpcClient) post(ctx context.Context, shape shape, headers map[string]string) (int, error) {
	ctx = metadata.NewOutgoingContext(ctx, metadata.New(headers))
	var err error
	if shape == stream {
		err = callStreaming(ctx, c.connection, "/"+service+"/"+chat.StreamName)
	} else {
		err = c.connection.Invoke(ctx, "/"+service+"/Say", wrapperspb.String(shape.text()), new(wrapperspb.StringValue))
	}
	switch {
	case err == nil:
		return http.StatusOK, nil
	// Only the message has the status of a response that is not gRPC.
	case strings.Contains(err.Error(), "502 (Bad Gateway)"):
		return http.StatusBadGateway, nil
	default:
		return 0, err
	}
}
