package freeport_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/freeport"
)

// many is so many ports that two who drew them by chance would have some in common.
const many = 400

const variableChild = "FREEPORT_TEST_CHILD"

func TestTwoProcessesNeverGetTheSamePort(t *testing.T) {
	mine := map[string]bool{}
	for range many {
		mine[strconv.Itoa(freeport.For(t))] = true
	}
	require.Len(t, mine, many)
	if os.Getenv(variableChild) != "" {
		for port := range mine {
			fmt.Println(port)
		}
		return
	}
	runtime.GC() // must not end a reservation
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), variableChild+"=1")
	out, err := child.Output()
	require.NoError(t, err)
	theirs := strings.Fields(string(out))
	require.Greater(t, len(theirs), many)
	for _, port := range theirs {
		require.False(t, mine[port], port)
	}
}

func TestAPortCanBeBoundAndIsNoneThatTheSystemHandsOut(t *testing.T) {
	var lc net.ListenConfig
	port := freeport.For(t)
	require.Less(t, port, 32768)
	stream, err := lc.Listen(t.Context(), "tcp", freeport.Address(port))
	require.NoError(t, err)
	packets, err := lc.ListenPacket(t.Context(), "udp", freeport.Address(port))
	require.NoError(t, err)
	require.NoError(t, stream.Close())
	require.NoError(t, packets.Close())
}

// A child has a copy of every descriptor from its fork to its exec, and with the socket that
// has tried a port it would keep the port.
func TestAPortIsFreeAtOnceWhileChildrenAreStarted(t *testing.T) {
	var children sync.WaitGroup
	defer children.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for range 4 {
		children.Go(func() {
			for ctx.Err() == nil {
				_ = exec.CommandContext(ctx, "true").Run()
			}
		})
	}
	var lc net.ListenConfig
	for range many {
		stream, err := lc.Listen(ctx, "tcp", freeport.Address(freeport.For(t)))
		require.NoError(t, err)
		require.NoError(t, stream.Close())
		time.Sleep(100 * time.Microsecond) // so that they last for many children
	}
}
