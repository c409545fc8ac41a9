package e2e_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// daily is a rate that allows no further message while a test runs.
const daily = "0.0000116"

func (o operator) limit(body string) object {
	o.t.Helper()
	res := o.b.Put(o.t, o.path("", "limits"), body)
	require.Equal(o.t, http.StatusOK, res.Status, res)
	return res.Object(o.t)
}

// take pops without waiting until nothing is left, completes what it gets, and counts that by partition.
func (o operator) take(path string) map[string]int {
	o.t.Helper()
	counts := map[string]int{}
	for {
		got, err := o.b.TryPop(o.t.Context(), path)
		require.NoError(o.t, err)
		if len(got.Messages) == 0 {
			return counts
		}
		require.Equal(o.t, true, got.Object(o.t)["rateLimited"])
		for _, m := range got.Messages {
			counts[m.Partition]++
		}
		if got.LeaseID != "" {
			o.b.AckOK(o.t, o.group, got.Acks("completed")...)
		}
	}
}

func totalOf(counts map[string]int) (n int) {
	for _, count := range counts {
		n += count
	}
	return n
}

func TestLimitsAreSetReadAndDeleted(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	path := o.path("", "limits")
	none := object{"ratePerSecond": nil, "burst": nil, "partitionRatePerSecond": nil, "partitionBurst": nil,
		"shareRatePerSecond": nil, "shareBurst": nil, "maxRunning": nil, "shareMaxRunning": nil}
	require.Subset(t, getObject(t, o.b, path), none)

	want := object{"ratePerSecond": 7.5, "burst": 7.0, "partitionRatePerSecond": 0.5, "partitionBurst": 1.0,
		"shareRatePerSecond": 2.0, "shareBurst": 2.0, "maxRunning": 10000.0, "shareMaxRunning": 1.0}
	require.Subset(t, o.limit(`{"maxRunning":10000,"shareMaxRunning":1,"shareRatePerSecond":2,"ratePerSecond":"7.5","partition_rate_per_second":0.5,"burst":null}`), want)
	stored := getObject(t, o.b, path)
	require.Subset(t, stored, want)
	require.Equal(t, false, o.limit(mustJSON(t, stored))["changed"])
	groups := getObject(t, o.b, "/api/v1/resources/consumer-groups?queue="+o.queue)["groups"].([]any)
	require.Equal(t, want, groups[0].(object)["limits"])

	require.Subset(t, o.limit(`{"partitionRatePerSecond":1000000,"partitionBurst":1000000}`), object{"ratePerSecond": nil, "changed": true})
	o.limit(`{"ratePerSecond":0.00001157}`)
	for body, text := range map[string]string{
		`{}`:                                     "DELETE removes",
		`{"ratePerSecond":0}`:                    "from 0.00001157 to 1000000",
		`{"ratePerSecond":0.00001156}`:           "from 0.00001157 to 1000000",
		`{"partitionRatePerSecond":1000001}`:     "from 0.00001157 to 1000000",
		`{"ratePerSecond":"NaN"}`:                "from 0.00001157 to 1000000",
		`{"ratePerSecond":1,"burst":0}`:          "1000000",
		`{"ratePerSecond":1,"burst":1000001}`:    "1000000",
		`{"ratePerSecond":1,"burst":1.5}`:        "burst",
		`{"ratePerSecond":1,"partitionBurst":2}`: "partitionRatePerSecond",
		`{"maxRunning":0}`:                       "from 1 to 10000",
		`{"maxRunning":10001}`:                   "from 1 to 10000",
		`{"shareMaxRunning":1.5}`:                "from 1 to 10000",
		`{"shareRatePerSecond":0}`:               "from 0.00001157 to 1000000",
		`{"maxRunning":1,"shareBurst":2}`:        "shareRatePerSecond",
		`{"concurrency":1}`:                      "maxRunning",
		`{"rate":1}`:                             "ratePerSecond",
	} {
		res := o.b.Put(t, path, body)
		require.Equal(t, http.StatusBadRequest, res.Status, body)
		require.Contains(t, res.ErrorText(t), text, body)
	}
	require.Equal(t, http.StatusBadRequest, o.b.Put(t, groupPath("__sqs__", "queues", o.queue, "limits"), `{"ratePerSecond":1}`).Status)
	missing := groupPath("g", "queues", o.queue+"-missing", "limits")
	for _, res := range []harness.Response{o.b.Get(t, missing), o.b.Delete(t, missing)} {
		require.Equal(t, http.StatusNotFound, res.Status, res)
	}
	require.Equal(t, http.StatusOK, o.b.Put(t, missing, `{"maxRunning":1}`).Status, "a worker sets its limits before the first push")
	require.Subset(t, getObject(t, o.b, missing), object{"maxRunning": 1.0})

	require.Subset(t, o.b.Delete(t, path).Object(t), none)
	require.Equal(t, false, o.b.Delete(t, path).Object(t)["changed"])
	o.limit(`{"ratePerSecond":1}`)
	o.b.Delete(t, groupPath(o.group))
	require.Subset(t, getObject(t, o.b, path), none)
	require.False(t, harness.Value[bool](t, o.b.DB, `SELECT has_limits FROM queen.queues WHERE name = $1`, o.queue))
}

func TestEveryKindOfPopKeepsToTheLimits(t *testing.T) {
	t.Parallel()
	for kind, path := range map[string]func(o operator) string{
		"queue":     func(o operator) string { return harness.PopPath(o.queue, o.query("batch=50&partitions=5")) },
		"singly":    func(o operator) string { return harness.PopPath(o.queue, o.query("batch=1")) },
		"autoAck":   func(o operator) string { return harness.PopPath(o.queue, o.query("batch=2&autoAck=true")) },
		"autopilot": func(o operator) string { return harness.PopPath(o.queue, o.query("autopilot=true")) },
		"labels":    func(o operator) string { return "/api/v1/pop?" + o.query("batch=50&partitions=5&task="+o.queue) },
		"partition": func(o operator) string { return harness.PopPartitionPath(o.queue, "a", o.query("batch=50")) },
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t, `{}`)
			o.b.Configure(t, o.queue, fmt.Sprintf(`{"task":%q}`, o.queue))
			partitions := []string{"a", "b", "c"}
			if kind == "partition" {
				partitions = partitions[:1]
			}
			for _, partition := range partitions {
				o.b.PushEach(t, o.queue, partition, 2)
				o.b.PushTogether(t, o.queue, partition, 8)
			}
			o.limit(`{"partitionRatePerSecond":` + daily + `,"partitionBurst":3}`)
			got := o.take(path(o))
			for _, partition := range partitions {
				require.Equal(t, 3, got[partition], partition)
			}
			o.limit(`{"ratePerSecond":` + daily + `,"burst":5}`)
			taken := 0
			harness.Eventually(t, 30*time.Second, "the new burst, of which other brokers learn by a hint", func() bool {
				taken += totalOf(o.take(path(o)))
				return taken >= 5
			})
			require.Equal(t, 5, taken)
			o.limit(`{"ratePerSecond":` + daily + `,"burst":5}`)
			require.Empty(t, o.take(path(o)), "the same limits give no new burst")

			other := o.b.Pop(t, o.queue, "consumerGroup=other&subscriptionMode=all&batch=10")
			require.Len(t, other.Messages, 10)
			require.NotContains(t, other.Object(t), "rateLimited")
		})
	}
}

func TestAPopByLabelsKeepsToTheLimitOfEachQueue(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	task, want := o.queue, map[string]int{}
	for i, burst := range []int{2, 5, 0} {
		o.queue = fmt.Sprint(task, "-", i)
		o.b.Configure(t, o.queue, fmt.Sprintf(`{"task":%q}`, task))
		for p := range 4 {
			o.b.PushTogether(t, o.queue, fmt.Sprint(p), 3)
		}
		if want[o.queue] = 12; burst > 0 {
			want[o.queue] = burst
			o.limit(fmt.Sprintf(`{"ratePerSecond":%s,"burst":%d}`, daily, burst))
		}
	}
	got := map[string]int{}
	for more := true; more; {
		popped := o.b.Discover(t, o.query("batch=100&partitions=12&autoAck=true&task="+task))
		if more = len(popped.Messages) > 0; more {
			for _, m := range popped.Object(t)["messages"].([]any) {
				got[m.(object)["queue"].(string)]++
			}
		}
	}
	require.Equal(t, want, got)
}

func TestOnlyMessagesThatAWorkerHasNotBegunAreFreeToDeliverAgain(t *testing.T) {
	t.Parallel()
	retry := func(m harness.Message) harness.Ack { return m.Ack("retry") }
	for name, c := range map[string]struct {
		query string
		ack   func(harness.Message) harness.Ack
		again int // of four messages, after an ack of the second
	}{
		"handed back":     {"&concurrent=true", retry, 3},
		"failed":          {"&concurrent=true", func(m harness.Message) harness.Ack { return m.Ack("failed") }, 2},
		"dead letter":     {"&concurrent=true", func(m harness.Message) harness.Ack { return m.Ack("dlq") }, 2},
		"tried and retry": {"&concurrent=true", func(m harness.Message) harness.Ack { a := retry(m); a.Error = "429"; return a }, 2},
		"another client":  {"", retry, 0},
	} {
		for _, limits := range []string{`{"ratePerSecond":%s,"burst":4}`, `{"partitionRatePerSecond":%s,"partitionBurst":4}`} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				o := newOperator(t, `{}`)
				o.b.PushTogether(t, o.queue, "p", 20)
				o.limit(fmt.Sprintf(limits, daily))
				got := o.b.Pop(t, o.queue, o.query("batch=20"+c.query))
				require.Len(t, got.Messages, 4)
				o.b.AckOK(t, o.group, got.Messages[0].Ack("completed"), c.ack(got.Messages[1]))
				require.Equal(t, c.again, totalOf(o.take(harness.PopPartitionPath(o.queue, "p", o.query("batch=20")))))
			})
		}
	}
}

func TestAnExpiredLeaseUsesTheAllowanceAgain(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	o.b.PushTogether(t, o.queue, "p", 5)
	o.limit(`{"partitionRatePerSecond":` + daily + `,"partitionBurst":3}`)
	require.Len(t, o.b.Pop(t, o.queue, o.query("batch=2&concurrent=true")).Messages, 2)
	o.b.DB.ExpireLeases(t, o.queue)
	require.Equal(t, 1, totalOf(o.take(harness.PopPartitionPath(o.queue, "p", o.query("batch=5")))))
}

func TestAWaitingPopNoticesThatALimitHasEnded(t *testing.T) {
	t.Parallel()
	ends := map[string]func(o operator, rate string){
		"deleted": func(o operator, _ string) { o.b.Delete(o.t, o.path("", "limits")) },
		"raised":  func(o operator, rate string) { o.limit(`{"` + rate + `":100}`) },
		"without a hint": func(o operator, _ string) {
			o.b.DB.Exec(o.t, `SELECT queen.log_set_limits_v1(q.tenant_id, q.name, $2, NULL, NULL, NULL, NULL) FROM queen.queues AS q WHERE q.name = $1`, o.queue, o.group)
		},
	}
	for name, end := range ends {
		for _, rate := range []string{"ratePerSecond", "partitionRatePerSecond"} {
			t.Run(name+" "+rate, func(t *testing.T) {
				t.Parallel()
				o := newOperator(t, `{}`)
				o.b.PushTogether(t, o.queue, "p", 2)
				o.limit(`{"` + rate + `":` + daily + `}`)
				o.b.AckOK(t, o.group, o.next().Ack("completed"))
				o.b.Pop(t, o.queue, o.query("wait=true&timeout=500")).RequireEmpty(t)
				end(o, rate)
				require.EqualValues(t, 1, o.next().Offset)
			})
		}
	}
}

func TestAClockThatWasSetBackDoesNotStopALimitedGroup(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	o.b.PushTogether(t, o.queue, "p", 9)
	o.limit(`{"ratePerSecond":0.001,"burst":3,"partitionRatePerSecond":0.001,"partitionBurst":3}`)
	path := harness.PopPartitionPath(o.queue, "p", o.query("batch=9"))
	require.Equal(t, 3, totalOf(o.take(path)))
	for _, table := range []string{"log_limits", "log_consumers"} {
		o.b.DB.Exec(t, `UPDATE queen.`+table+` SET limited_until = limited_until + interval '1 day' WHERE consumer_group = $1`, o.group)
	}
	require.Equal(t, 1, totalOf(o.take(path)))
}

func TestConflationUnderALimitDeliversTheNewestMessage(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	o.b.PushTogether(t, o.queue, "p", 3)
	o.limit(`{"partitionRatePerSecond":` + daily + `}`)
	pop := func() harness.Popped { return o.b.PopPartition(t, o.queue, "p", o.query("conflation=true")) }
	first := pop()
	require.EqualValues(t, 2, first.Messages[0].Offset)
	o.b.AckOK(t, o.group, first.Acks("completed")...)
	o.b.PushEach(t, o.queue, "p", 4)
	require.Empty(t, pop().Messages)
	o.b.DB.Exec(t, `UPDATE queen.log_consumers SET limited_until = now() WHERE consumer_group = $1`, o.group)
	require.EqualValues(t, 6, pop().Messages[0].Offset)
}

// The bound counts from before the first pop, so a slow machine cannot break it.
func TestWaitingPopsOfThreeBrokersKeepToTheRate(t *testing.T) {
	t.Parallel()
	const messages = 60
	for name, env := range map[string][]string{"default": nil, "no forwarding": {"QUEEN_FORWARDING=false"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := harness.StartSetup(t, harness.Setup{Brokers: 3, Env: env})
			for _, c := range []struct{ queue, limits string }{
				{"group", `{"ratePerSecond":40,"burst":2}`}, {"partitions", `{"partitionRatePerSecond":10,"partitionBurst":1}`},
			} {
				o := operator{t, b.Broker, c.queue, "g"}
				for p := range 4 {
					b.PushTogether(t, c.queue, fmt.Sprint(p), messages/4)
				}
				o.limit(c.limits)
				ctx, stop := context.WithTimeout(t.Context(), time.Minute)
				var mu sync.Mutex
				var pops sync.WaitGroup
				counts, since := map[string]int{}, time.Now()
				for i := range 6 {
					path := harness.PopPath(c.queue, o.query("batch=5&partitions=2&wait=true&timeout=30000&autoAck=true"))
					if i == 0 {
						path = harness.PopPartitionPath(c.queue, "0", o.query("batch=5&wait=true&timeout=30000&autoAck=true"))
					}
					pops.Go(func() {
						for ctx.Err() == nil {
							got, _ := b.Each[i%3].TryPop(ctx, path)
							mu.Lock()
							for _, m := range got.Messages {
								if counts[m.Partition]++; c.queue == "group" {
									assert.LessOrEqual(t, float64(totalOf(counts)), 2+40*time.Since(since).Seconds())
								} else {
									assert.LessOrEqual(t, float64(counts[m.Partition]), 1+10*time.Since(since).Seconds())
								}
							}
							if totalOf(counts) == messages {
								stop()
							}
							mu.Unlock()
						}
					})
				}
				pops.Wait()
				stop()
				require.Equal(t, messages, totalOf(counts), c.queue)
			}
		})
	}
}

func TestLimitsShowInTheMetricsAndTheFindings(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	o := operator{t, b, "calls", "crm"}
	b.PushTogether(t, o.queue, "p", 3)
	o.limit(`{"ratePerSecond":0.001,"partitionRatePerSecond":5}`)
	b.AckOK(t, o.group, o.next().Ack("completed"))
	harness.Eventually(t, 30*time.Second, "both series", func() bool {
		text := string(b.Get(t, "/metrics/prometheus").Body)
		return strings.Contains(text, `queen_consumer_group_rate_limit{group="crm",queue="calls",scope="group"} 0.001`) &&
			strings.Contains(text, `queen_consumer_group_rate_limit{group="crm",queue="calls",scope="partition"} 5`)
	})
	harness.Eventually(t, 45*time.Second, "the advice", func() bool {
		return strings.Contains(string(b.Get(t, "/api/v1/findings?maxLagMs=1000&fresh=true").Body), "queenctl limits get calls --cg crm")
	})
}
