// Command proxy forwards TCP connections. The cluster test runs it in place of a cloud's database
// proxy. SIGTERM ends it at once, with all its connections.
//
//	proxy LISTEN_ADDRESS TARGET_ADDRESS
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
)

func main() {
	fmt.Fprintln(os.Stderr, "proxy:", run(context.Background(), os.Args[1:]))
	os.Exit(1)
}

// run returns only if it fails.
func run(ctx context.Context, args []string) error {
	if len(args) != 2 {
		return errors.New("usage: proxy LISTEN_ADDRESS TARGET_ADDRESS")
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", args[0])
	if err != nil {
		return err
	}
	for {
		client, err := listener.Accept()
		if err != nil {
			return err
		}
		go forward(ctx, client, args[1])
	}
}

// forward copies in both directions until either side closes.
func forward(ctx context.Context, client net.Conn, target string) {
	defer client.Close()
	server, err := new(net.Dialer).DialContext(ctx, "tcp", target)
	if err != nil {
		fmt.Fprintln(os.Stderr, "proxy:", err)
		return
	}
	go func() {
		defer server.Close()
		_, _ = io.Copy(server, client)
	}()
	_, _ = io.Copy(client, server)
}
