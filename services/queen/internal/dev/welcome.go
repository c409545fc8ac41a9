package dev

import (
	"cmp"
	"fmt"
)

// welcome returns the text that is printed once the stack is ready.
func welcome(cfg config) string {
	dashboard := cmp.Or(cfg.dashboard, "off, because of QUEEN_DASHBOARD")
	var sqs string
	if cfg.sqsURL != "" {
		sqs = "\n  SQS endpoint:    " + cfg.sqsURL
	}
	var quiet string
	if !cfg.verbose {
		quiet = "\n  Only warnings and errors are shown here. To see more, start with LOG_LEVEL=info."
	}
	if cfg.protected != "" {
		return fmt.Sprintf(`
  Queen is ready on %s. No test message was sent, because %s is set.
  With the same variables, queen broker check tests it, and queen broker token prints a token.
  Dashboard: %s%s

  Data and logs are in %s. Ctrl-C stops everything.%s

`, cfg.api.address(), cfg.protected, dashboard, sqs, cfg.dir, quiet)
	}
	return fmt.Sprintf(`
  Queen is ready:  %[1]s
  Dashboard:       %[6]s%[7]s
  Health and metrics: broker %[2]s, maintainer %[3]s, sweeper %[4]s

  Try it from another terminal:

    # messages
    curl -s %[1]s/api/v1/push -d '{"items":[{"queue":"orders","partition":"customer-7","payload":{"n":1}}]}'
    curl -s '%[1]s/api/v1/pop/queue/orders?batch=10&autoAck=true'
    curl -s %[1]s/api/v1/resources/queues

    # a key that lives for a minute
    curl -s -X PUT %[1]s/api/v1/kv/carts/customer-7 -d '{"value":{"items":2},"ttlSeconds":60}'
    curl -s %[1]s/api/v1/kv/carts/customer-7

    # a message in five seconds, and its consumer
    curl -s %[1]s/api/v1/push -d '{"items":[{"queue":"reminders","delayMs":5000,"payload":{"cart":7}}]}'
    curl -s '%[1]s/api/v1/pop/queue/reminders?wait=true&timeout=10000&autoAck=true'

  Data and logs are in %[5]s. Ctrl-C stops everything.%[8]s
  To start empty, add --reset to this command (or RESET=1 to make run).

`, cfg.url(), cfg.brokerOps.address(), cfg.maintainerOps.address(), cfg.sweeperOps.address(), cfg.dir, dashboard, sqs, quiet)
}
