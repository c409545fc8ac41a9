package dev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/queenmq/queen/services/internal/pglocal"
	"github.com/queenmq/queen/services/queen/internal/supervise"
)

const (
	readyTimeout        = 90 * time.Second
	postgresStopTimeout = 30 * time.Second

	// noticeAfter is how long a service may take to become ready before the user is told about the wait.
	noticeAfter = 5 * time.Second

	// logTailBytes is how much of a service's log an error message shows.
	logTailBytes = 2000
)

// stack is everything that `queen dev` runs.
type stack struct {
	cfg     config
	console *console
	logs    map[string]*processLog // by service
}

// run starts the stack and returns after it has stopped again. An interrupt is not an error.
func (s *stack) run(ctx context.Context) error {
	unlock, err := openFolder(s.cfg.dir)
	if err != nil {
		return err
	}
	defer unlock()
	locked, release := lockDefaultPorts(ctx)
	defer release()
	if err := s.cfg.choosePorts(locked); err != nil {
		return err
	}
	if s.cfg.database != "" {
		s.console.step("using the PostgreSQL that %s names", s.cfg.database)
		return s.runServices(ctx, os.Environ())
	}
	pg, err := s.startPostgres(ctx)
	if err != nil {
		return unlessInterrupted(ctx, err)
	}
	// The user's settings for another database must not apply to this one.
	env := slices.DeleteFunc(os.Environ(), func(entry string) bool { return strings.HasPrefix(entry, "PG") })
	err = s.runServices(ctx, append(env, "PG_URL="+pg.URL("postgres")))
	stopping, cancel := context.WithTimeout(context.WithoutCancel(ctx), postgresStopTimeout)
	defer cancel()
	return errors.Join(err, pg.Stop(stopping))
}

// unlessInterrupted drops the error of a step that ctx has cut short.
func unlessInterrupted(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil //nolint:nilerr // the step failed because it was stopped
	}
	return err
}

func (s *stack) startPostgres(ctx context.Context) (*pglocal.Server, error) {
	dir := filepath.Join(s.cfg.dir, postgresFolder)
	if s.cfg.reset {
		s.console.step("starting empty: removing the old data")
		if err := pglocal.Remove(ctx, dir); err != nil {
			return nil, fmt.Errorf("remove the old data: %w", err)
		}
	}
	password, err := databasePassword(s.cfg.dir)
	if err != nil {
		return nil, err
	}
	s.console.step("starting PostgreSQL")
	pg, err := startOnLastPort(ctx, pglocal.Options{Dir: dir, Password: password, Logf: s.console.step}, filepath.Join(s.cfg.dir, portFile))
	if err != nil {
		return nil, fmt.Errorf("start PostgreSQL: %w", err)
	}
	s.console.step("PostgreSQL is up at %s, with its data in %s", pg.URL("postgres"), pg.DataDir())
	return pg, nil
}

// runServices runs the services until ctx ends, a check fails, or one of them exits. They start at
// once, because the maintainer and the sweeper wait for the broker to apply the schema.
func (s *stack) runServices(ctx context.Context, env []string) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this binary, to start it for each service: %w", err)
	}
	s.logs = map[string]*processLog{}
	mesh := supervise.NewMesh(s.cfg.brokerMesh.number, s.cfg.sweeperMesh.number)
	var services []supervise.Service
	for _, name := range supervise.Names() {
		log, err := s.console.newProcessLog(name, filepath.Join(s.cfg.dir, logFolder, name+".log"))
		if err != nil {
			return err
		}
		defer log.close()
		s.logs[name] = log
		services = append(services, supervise.Service{Name: name, Env: slices.Concat(env, mesh.Env(name), s.networkEnv(name)), Stdout: log, Stderr: log})
	}

	s.console.step("starting the services")
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() {
		ended <- supervise.Run(ctx, self, services)
		stop()
	}()
	checkErr := unlessInterrupted(ctx, s.check(ctx))
	if checkErr == nil && ctx.Err() == nil {
		s.console.print(welcome(s.cfg))
		for _, log := range s.logs {
			log.follow()
		}
		<-ctx.Done()
	}
	s.console.step("stopping")
	stop()
	err = <-ended
	if exit, ok := errors.AsType[*supervise.ExitError](err); ok {
		err = s.withLog(exit.Service, err)
	}
	return errors.Join(checkErr, err)
}

// networkEnv returns the variables that make a service listen on its ports, and deliver webhooks, on loopback.
func (s *stack) networkEnv(service string) []string {
	env := []string{"QUEEN_OPS_ADDR=" + s.opsAddress(service)}
	if service == supervise.Broker {
		env = append(env, "PORT="+strconv.Itoa(s.cfg.api.number), sqsPortVariable+"="+strconv.Itoa(s.cfg.sqs.number))
		if os.Getenv("QUEEN_BIND_ADDR") == "" {
			env = append(env, "QUEEN_BIND_ADDR=127.0.0.1")
		}
		if _, set := os.LookupEnv("QUEEN_WEBHOOK_ALLOW"); !set { // an empty value switches webhooks off
			env = append(env, "QUEEN_WEBHOOK_ALLOW=127.0.0.0/8,::1")
		}
		if os.Getenv("QUEEN_WEBHOOK_SHOW_RESPONSES") == "" {
			env = append(env, "QUEEN_WEBHOOK_SHOW_RESPONSES=true")
		}
	}
	return env
}

func (s *stack) opsAddress(service string) string {
	switch service {
	case supervise.Maintainer:
		return s.cfg.maintainerOps.address()
	case supervise.Sweeper:
		return s.cfg.sweeperOps.address()
	}
	return s.cfg.brokerOps.address()
}

// check waits for the services, and exercises a message, retention, a timer and a key.
func (s *stack) check(ctx context.Context) error {
	for _, name := range supervise.Names() {
		notice := time.AfterFunc(noticeAfter, func() {
			s.console.step("waiting for the %s; its log is %s", name, s.logs[name].file.Name())
		})
		err := waitReady(ctx, "http://"+s.opsAddress(name)+"/ready")
		notice.Stop()
		if err != nil {
			return s.withLog(name, fmt.Errorf("the %s is not ready: %w", name, err))
		}
	}
	if s.cfg.protected != "" {
		return nil
	}
	for _, step := range []struct {
		name, service string
		check         func(ctx context.Context, base string, c *console) error
	}{
		{"first message", supervise.Broker, checkMessage},
		{"retention", supervise.Maintainer, checkRetention},
		{"timer", supervise.Sweeper, checkTimer},
		{"key", supervise.Sweeper, checkKey},
	} {
		if err := step.check(ctx, s.cfg.url(), s.console); err != nil {
			return s.withLog(step.service, fmt.Errorf("%s: %w", step.name, err))
		}
	}
	return nil
}

// withLog adds the end of a service's log to an error.
func (s *stack) withLog(service string, err error) error {
	return fmt.Errorf("%w\n%s", err, s.logs[service].tail(logTailBytes))
}
