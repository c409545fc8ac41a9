package admission

import "time"

// The constants of the controller.
const (
	// lateCycles is how many flush cycles an admitted transaction may take. The normal time is one
	// and a half: the rest of the current flush, and then its own.
	lateCycles = 4
	// lateTicks is how many consecutive late ticks shrink the budget. A single one may be noise.
	lateTicks = 2
	// wideningPercent is the cycle length, relative to the smoothed cycle, that indicates a
	// stalling disk. Fewer transactions would not speed the disk up.
	wideningPercent = 125
	// smoothingParts is the inverse of one tick's weight in the smoothed cycle.
	smoothingParts = 4
	// stepParts is the inverse of the step size. A step is a tenth of the level, and at least 1.
	stepParts = 10
	// backoffTicks is how long a level that proved too high is avoided. It doubles with each
	// further failure, up to maxBackoffTicks.
	backoffTicks    = 6
	maxBackoffTicks = 120

	// noSyncTicks is how many consecutive ticks are needed to pin or unpin the budget.
	noSyncTicks = 3
	// leastCommits is how many commit times a tick needs for a percentile.
	leastCommits = 20

	// betterPercent is the throughput, relative to that before a raise, that justifies the raise.
	betterPercent = 105
	// A raise of the pop cap is justified if the oldest ready partition's age falls to
	// youngerPercent, or is at most youngEnough.
	youngerPercent = 90
	youngEnough    = 10 * time.Millisecond
	// A higher age does not count against a raise if more partitions are ready and about as many
	// pops completed, because the load has then grown.
	deeperPercent  = 120
	visitedPercent = 95
)

// sample holds the measurements of one tick.
type sample struct {
	groups     groupSample
	exhausted  bool          // a request found the budget used up
	oldest     time.Duration // age of the oldest transaction, ignoring outliers
	commitTime time.Duration // 10th percentile, or 0 if there were too few commits
	classes    [classes]classSample
}

// classSample holds the measurements of one class.
type classSample struct {
	capped bool // a request hit the class's cap while the budget had room
	done   int  // number of released slots

	// These are set only for pops, from Config.PopAge. aged is true if age and depth are valid.
	aged  bool
	age   time.Duration
	depth int
}

// decision is one adjustment by the controller. class is empty if it concerns the budget.
type decision struct {
	what  string
	class string
	from  int
	to    int
}

// The decisions.
const (
	grow, shrink = "grow", "shrink"
	pin, unpin   = "pin", "unpin"
	raise        = "raise"
	keep, hold   = "keep", "hold"
	revert       = "revert"
	wholeBudget  = ""
	maxDecisions = 1 + int(classes)
)

// controller sets the budget and the caps. It has no clock or lock of its own, and receives one
// sample per tick.
type controller struct {
	min, max int // bounds of the budget
	noSync   int // the budget while pinned
	floor    time.Duration

	budget   int
	adaptive int // the budget to restore when unpinned
	pinned   bool
	fast     int // consecutive ticks that favour toggling pinned

	last        string        // the last decision about the budget
	smoothed    time.Duration // smoothed flush cycle
	late        int           // consecutive ticks with a late transaction
	tooHigh     int           // level that proved too high, or 0
	backoff     int           // ticks until tooHigh may be tried again
	nextBackoff int           // length of the next backoff, in ticks

	classes [classes]capController
}

// capController sets the cap of one class.
type capController struct {
	cap     int
	probing bool
	from    int         // cap before the raise
	before  classSample // baseline for evaluating the raise
	backoff int
}

func newController(cfg Config) controller {
	l := controller{
		min: cfg.Min, max: cfg.Max, noSync: min(max(cfg.NoSync, cfg.Min), cfg.Max), floor: 2 * cfg.TrainGap,
		budget: cfg.Init, adaptive: cfg.Init, nextBackoff: backoffTicks,
	}
	for c := range l.classes {
		l.classes[c].cap = cfg.Init
	}
	return l
}

// step processes the sample of one tick and returns the resulting decisions.
func (l *controller) step(s sample) []decision {
	made := make([]decision, 0, maxDecisions)
	from := l.budget
	if what := l.stepBudget(s); what != "" {
		made = append(made, decision{what, wholeBudget, from, l.budget})
		l.last = what
	}
	for c := range classes {
		class := &l.classes[c]
		from := class.cap
		if what := class.step(s.classes[c], l.max); what != "" {
			made = append(made, decision{what, c.String(), from, class.cap})
		}
	}
	return made
}

func (l *controller) stepBudget(s sample) string {
	late := l.isLate(s.groups.cycle, s.oldest)
	if what := l.stepPin(s.commitTime); what != "" {
		return what
	}
	if l.pinned {
		return ""
	}
	if l.backoff > 0 {
		l.backoff--
	}
	what := ""
	switch {
	case late && l.budget > l.min:
		l.tooHigh, l.backoff = l.budget, l.nextBackoff
		l.nextBackoff = min(2*l.nextBackoff, maxBackoffTicks)
		l.budget, l.late, what = max(l.min, l.budget-step(l.budget)), 0, shrink
	case l.late == 0 && s.exhausted:
		if l.tooHigh > 0 && l.budget >= l.tooHigh {
			l.tooHigh, l.nextBackoff = 0, backoffTicks // the level that was too high has proved stable
		}
		if to := l.growth(); to > l.budget {
			l.budget, what = to, grow
		}
	}
	l.adaptive = l.budget
	return what
}

// isLate reports whether transactions have been queueing inside the database for lateTicks ticks. A
// stalling disk or a tick without a visible cycle resets the count.
func (l *controller) isLate(cycle, oldest time.Duration) bool {
	if cycle == 0 {
		l.late = 0
		return false
	}
	widening := l.smoothed > 0 && cycle*100 >= l.smoothed*wideningPercent
	if l.smoothed == 0 {
		l.smoothed = cycle
	}
	l.smoothed += (cycle - l.smoothed) / smoothingParts
	if widening || oldest <= lateCycles*cycle {
		l.late = 0
		return false
	}
	l.late++
	return l.late >= lateTicks
}

// growth returns the next higher budget, staying below a level that proved too high.
func (l *controller) growth() int {
	to := min(l.max, l.budget+step(l.budget))
	if l.backoff > 0 && to >= l.tooHigh {
		to = l.tooHigh - 1
	}
	return to
}

// stepPin pins the budget while the WAL is flushed too fast, or not at all, for its cycle to be
// measured. It detects this from the commit time: a transaction lasts at least as long as its
// flush, and commit groups that are closer than TrainGap cannot be told apart.
func (l *controller) stepPin(commitTime time.Duration) string {
	switch {
	case commitTime == 0: // too few commits to tell
		return ""
	case (commitTime < l.floor) == l.pinned:
		l.fast = 0
		return ""
	}
	if l.fast++; l.fast < noSyncTicks {
		return ""
	}
	l.fast, l.pinned = 0, !l.pinned
	if l.pinned {
		l.budget = l.noSync
		return pin
	}
	l.budget = l.adaptive
	return unpin
}

func step(level int) int { return max(1, level/stepParts) }

// step evaluates a raise that is on trial, or starts one if the class reached its cap.
func (l *capController) step(s classSample, ceiling int) string {
	switch {
	case l.probing:
		what := l.evaluate(s)
		if what != hold {
			l.probing = false
		}
		if what == revert {
			l.cap, l.backoff = l.from, backoffTicks
		}
		return what
	case l.backoff > 0:
		l.backoff--
	case s.capped && l.cap < ceiling:
		l.probing, l.from, l.before = true, l.cap, s
		l.cap = min(ceiling, l.cap+step(l.cap))
		return raise
	}
	return ""
}

func (l *capController) evaluate(s classSample) string {
	switch {
	case !s.aged || !l.before.aged:
		if s.done*100 >= l.before.done*betterPercent {
			return keep
		}
	case s.age <= youngEnough, s.age*100 <= l.before.age*youngerPercent:
		return keep
	case s.age > l.before.age && s.depth*100 >= l.before.depth*deeperPercent && s.done*100 >= l.before.done*visitedPercent:
		return hold
	}
	return revert
}
