package admin

import (
	"encoding/json"
	"net/http"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/wire"
)

func (a *Routes) addDefaultsRoutes() {
	const path = "/api/v1/queue-defaults"
	a.Read(path, entry.Read, func(c *httpapi.Exchange) error { return c.Result(a.Admin.QueueDefaults(c.Ctx(), c.Call)) }).Finding(httpapi.NoQueues)
	a.Add(http.MethodPut, path, entry.Configure, httpapi.RejectingQuery(a.putDefaults)).Finding(httpapi.AllQueues)
	a.Add(http.MethodDelete, path, entry.Configure, httpapi.RejectingQuery(httpapi.RejectingBody(func(c *httpapi.Exchange) error {
		return c.Result(a.Admin.SetQueueDefaults(c.Ctx(), c.Call, nil))
	}))).Finding(httpapi.AllQueues)
}

// putDefaults handles PUT /api/v1/queue-defaults.
func (a *Routes) putDefaults(c *httpapi.Exchange) error {
	options, err := httpapi.Parse(c, readDefaults)
	if err != nil {
		return err
	}
	doc, err := a.Admin.SetQueueDefaults(c.Ctx(), c.Call, options)
	if err != nil {
		return err
	}
	// The warnings are those that /configure would give for a new queue.
	var stored struct{ Effective json.RawMessage }
	_ = json.Unmarshal(doc, &stored) // it does not come from the client
	queue, _ := json.Marshal(map[string]any{"options": stored.Effective})
	return respondConfigured(c, doc, queues.ConfigureRequest{Options: options}.Ineffective(queue))
}

// defaultsNames lets a client send back what it has read.
var defaultsNames = wire.NewNames("options").Ignoring("source", "installation", "effective", "warnings").Strict()

func readDefaults(body []byte) (json.RawMessage, wire.Warnings, error) {
	f := wire.ReadObject(body, defaultsNames)
	if options := f.Raw("options"); len(options) == 0 || options[0] != '{' {
		f.Reject("options", `an object of queue options is needed, such as {"maxDeliveries":5}; DELETE removes the defaults`)
	}
	if err := f.Err(); err != nil {
		return nil, nil, err
	}
	return queues.ReadDefaults(f.Raw("options"))
}
