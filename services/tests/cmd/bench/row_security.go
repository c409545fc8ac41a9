package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
)

// The shares of throughput that authentication may cost in w1, and encryption in w2e.
const (
	authCost       = 0.05
	encryptionCost = 0.25
)

func runAuth(ctx context.Context, b *bench, out *outcome) error {
	env := []string{"JWT_ENABLED=true", "JWT_ALGORITHM=HS256", "JWT_SECRET=" + randomKey()}
	cmd := exec.CommandContext(ctx, b.testbed.binaries["broker"], "token", "--role", "admin", "--subject", "bench")
	cmd.Env, cmd.Stderr = append(os.Environ(), env...), os.Stderr
	token, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("create a token: %w", err)
	}
	off := w1Flow()
	off.outstanding = w1Outstanding
	on := off
	on.token = strings.TrimSpace(string(token))
	return b.testbed.withStacks(ctx, []stackSpec{{brokers: 1}, {brokers: 1, env: env}}, func(s []*stack) error {
		if err := s[1].once(ctx, popRequest(w1Queue, groupName(0), 1, 1, 0, ""), http.StatusUnauthorized); err != nil {
			return err
		}
		return b.featureCost(ctx, out, authCost, side{"without tokens", s[0], off}, side{"with tokens", s[1], on})
	})
}

func runEncryption(ctx context.Context, b *bench, out *outcome) error {
	f := w2eFlow()
	f.outstanding = w2Outstanding
	env := []string{"QUEEN_ENCRYPTION_KEY=" + randomKey()}
	return b.testbed.withStacks(ctx, []stackSpec{{brokers: 1}, {brokers: 1, env: env}}, func(s []*stack) error {
		err := errors.Join(s[0].configure(ctx, w2Queue, `{"encryptionEnabled":false}`), s[1].configure(ctx, w2Queue, `{"encryptionEnabled":true}`))
		if err != nil {
			return err
		}
		if err := b.featureCost(ctx, out, encryptionCost, side{"in the clear", s[0], f}, side{"encrypted", s[1], f}); err != nil {
			return err
		}
		return s[1].checkEncrypted(ctx)
	})
}

// checkEncrypted returns an error unless stored data needs a key.
func (s *stack) checkEncrypted(ctx context.Context) error {
	var encrypted bool
	if err := s.db.QueryRow(ctx, "SELECT EXISTS (SELECT FROM queen.encryption_keys_v1())").Scan(&encrypted); err != nil {
		return fmt.Errorf("list the keys in use: %w", err)
	}
	if !encrypted {
		return errors.New("the broker stored no encrypted message")
	}
	return nil
}

// featureCost compares two closed loops, of which the second may lose the given share of the
// throughput.
func (b *bench) featureCost(ctx context.Context, out *outcome, share float64, off, on side) error {
	load, err := newWorkload(off.flow.shape)
	if err != nil {
		return err
	}
	var variants []variant
	for _, x := range []side{off, on} {
		variants = append(variants, variant{x.name, x.stack, func() runner {
			r := x.flow.prepare(x.stack, load)
			r.scale.Poll = abPoll
			return r
		}})
	}
	got, err := b.alternate(ctx, variants...)
	if err != nil {
		return err
	}
	out.addFailures(got...)
	out.add("throughput, on/off", "", ratios(got[1], got[0], block.rate), atLeast(1-share))
	out.addInfo("server CPU, on/off", "", ratios(got[1], got[0], block.serverCPU))
	out.addInfo("broker CPU, on/off", "", ratios(got[1], got[0], block.brokerCPU))
	for i, name := range []string{off.name, on.name} {
		out.addInfo(name, "msg/s", each(got[i], block.rate))
		out.addInfo(name+", broker", "µs/msg", each(got[i], block.brokerCPU))
		out.addInfo(name+", postgres", "µs/msg", each(got[i], block.postgresCPU))
	}
	return nil
}

// randomKey returns 32 random bytes in hex.
func randomKey() string {
	key := make([]byte, 32)
	rand.Read(key)
	return hex.EncodeToString(key)
}
