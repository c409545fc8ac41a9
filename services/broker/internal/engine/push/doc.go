// Package push handles push requests. It generates message ids, passes each partition's messages to
// pushfusion, and returns the results in request order.
package push
