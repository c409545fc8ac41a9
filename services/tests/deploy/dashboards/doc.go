// Package dashboards tests the Grafana dashboards and alert rules in deploy/. Prometheus' own
// engine evaluates every query over samples scraped from running services, and the alerts must
// detect injected faults.
package dashboards
