// Package telemetry sets up OpenTelemetry traces and metrics once per process, and serves the
// metrics in the Prometheus format. It installs no global providers: callers pass them to the
// components that need them.
package telemetry
