package entry

import "github.com/queenmq/queen/services/broker/internal/limits"

// Operation is a kind of call, with the rules for making it.
type Operation struct {
	// Name identifies the operation in the audit log.
	Name string
	// Roles may make the call, unless it is Public.
	Roles Roles
	// Public operations are open to anyone, also without credentials.
	Public bool
	// Private operations need credentials even if the operator has opened their path.
	Private bool
	// AllTenants operations show or change the state of all tenants together.
	AllTenants bool

	// audited holds for all admin operations but ReadTenants, for all deletions, and for any other change that is not part
	// of the traffic of applications.
	audited bool
	// early operations are served before the broker has reached its database.
	early bool
	class limits.RequestClass
}

// The sets of roles that operations admit, besides Admin alone. They are not ordered: a write-only
// role cannot read, and a read-only role cannot write.
const (
	Readers   = Admin | ReadWrite | ReadOnly
	Producers = Admin | ReadWrite | WriteOnly
	Consumers = Admin | ReadWrite
)

// The traffic of applications.
var (
	Push          = &Operation{Name: "push", Roles: Producers, early: true, class: limits.PushRequest} // into the spool
	SendSQS       = &Operation{Name: "SQS send", Roles: Producers, class: limits.PushRequest}          // never into the spool
	ConsumeSQS    = &Operation{Name: "SQS consume", Roles: Consumers}                                  // receive, delete, change visibility
	Pop           = &Operation{Name: "pop", Roles: Consumers}
	Ack           = &Operation{Name: "ack", Roles: Consumers, early: true} // fails each item
	Extend        = &Operation{Name: "extend lease", Roles: Consumers}
	CheckLeases   = &Operation{Name: "check leases", Roles: Consumers}
	Shorten       = &Operation{Name: "shorten leases", Roles: Consumers}
	Isolate       = &Operation{Name: "isolate lease", Roles: Consumers}
	Transact      = &Operation{Name: "transaction", Roles: Consumers, class: limits.PushRequest} // also a stream cycle
	PushEphemeral = &Operation{Name: "ephemeral push", Roles: Producers, class: limits.PushRequest}
	AckEphemeral  = &Operation{Name: "ephemeral ack", Roles: Consumers}
	WriteTimers   = &Operation{Name: "write timers", Roles: Producers, class: limits.PushRequest}
	WriteKeys     = &Operation{Name: "write keys", Roles: Consumers}
	WriteTrace    = &Operation{Name: "write trace", Roles: Consumers}
	FindQueue     = &Operation{Name: "find queue", Roles: Readers | Producers} // SQS producers need its URL and attributes
	Wait          = &Operation{Name: "wait", Roles: Readers}
	Read          = &Operation{Name: "read", Roles: Readers} // anything of the caller's tenant
)

// The administration of one tenant.
var (
	Configure      = &Operation{Name: "configure", Roles: Consumers, audited: true}
	ControlGroup   = &Operation{Name: "control group", Roles: Consumers, audited: true} // subscribe, seek, pause, resume, skip
	Replay         = &Operation{Name: "replay", Roles: Consumers, audited: true}        // also a redrive
	WriteSchedule  = &Operation{Name: "write schedule", Roles: Producers, audited: true}
	RegisterStream = &Operation{Name: "register stream query", Roles: Consumers, audited: true}
	DeleteItem     = &Operation{Name: "delete item", Roles: Consumers, audited: true} // a key, timer, schedule or dead letter
	ClearEphemeral = &Operation{Name: "clear ephemeral queue", Roles: Consumers, audited: true}
	Delete         = &Operation{Name: "delete", Roles: Admin, audited: true} // a queue, group, webhook or stream query
	WriteWebhook   = &Operation{Name: "write webhook", Roles: Admin, audited: true}
	TestWebhook    = &Operation{Name: "test webhook", Roles: Admin, audited: true}
	EndEncryption  = &Operation{Name: "end encryption", Roles: Admin, audited: true}
	Purge          = &Operation{Name: "purge", Roles: Admin, audited: true}
	Notify         = &Operation{Name: "notify", Roles: Admin, audited: true, early: true}
	ReadFindings   = &Operation{Name: "read findings", Roles: Readers, early: true} // some checks need more
)

// The operations on the whole installation.
var (
	ReadPublic        = &Operation{Name: "public read", Public: true, early: true}
	ReadMetrics       = &Operation{Name: "read metrics", Roles: Readers, AllTenants: true, Private: true, early: true}
	ReadBroker        = &Operation{Name: "read broker status", Roles: Readers, AllTenants: true, early: true}
	ReadStatistics    = &Operation{Name: "read statistics", Roles: Readers, AllTenants: true}
	RefreshStatistics = &Operation{Name: "refresh statistics", Roles: Admin, AllTenants: true, audited: true}
	Operate           = &Operation{Name: "operate", Roles: Admin, AllTenants: true, audited: true, early: true} // modes, switches, the mesh
	ReadTenants       = &Operation{Name: "read tenants", Roles: Admin, AllTenants: true}                        // dashboards poll it
	SuspendTenant     = &Operation{Name: "suspend tenant", Roles: Admin, AllTenants: true, audited: true}
	ResumeTenant      = &Operation{Name: "resume tenant", Roles: Admin, AllTenants: true, audited: true}
	EraseTenant       = &Operation{Name: "erase tenant", Roles: Admin, AllTenants: true, audited: true}
)
