// Package push handles push requests. It generates message ids, passes each partition's messages to
// pushfusion here or on the preferred broker of their queue, and returns the results in request order.
package produce
