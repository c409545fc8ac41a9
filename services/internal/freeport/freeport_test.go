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

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/internal/testing/longtest"
)

// many is large enough that two random samples of this size would overlap.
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

func TestPortIsBindableAndNotEphemeral(t *testing.T) {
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

// A child holds a copy of every descriptor between fork and exec. A copy of the probing socket
// would keep the port bound.
func TestPortIsFreeAtOnceWhileChildrenAreStarted(t *testing.T) {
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
	for range longtest.Pick(50, many) {
		stream, err := lc.Listen(ctx, "tcp", freeport.Address(freeport.For(t)))
		require.NoError(t, err)
		require.NoError(t, stream.Close())
		time.Sleep(100 * time.Microsecond) // so that many children start during the loop
	}
}
