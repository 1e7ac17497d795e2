package bellwether

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"reflect"
	"regexp"
	"runtime"
	"strings"
	"time"
)

// The sidecar's limits.
const (
	longestJobName = 63
	shortestEvery  = 10 * time.Second
	longestEvery   = 366 * 24 * time.Hour
	shortestTTL    = 2 * time.Second
	longestTTL     = time.Hour
)

const (
	// A run outlasts a restart of the sidecar, or an election in the store.
	defaultTTL = 30 * time.Second
	// Each request is a write to the store.
	jobRetryPause = 500 * time.Millisecond
	// As long as `bellwether once` waits for a store that is down.
	shortestJobPatience = time.Minute
)

// Job is a scheduled job. It must be the same on all replicas, except for Again. Set either Schedule and Timezone, or Every.
type Job struct {
	// Name has up to 63 of a-z, 0-9, "-" and "_". It begins and ends with a letter or digit.
	Name string
	// Schedule has the five fields of a crontab, or a name such as "@daily".
	Schedule string
	// Timezone is the zone in which your scheduler reads Schedule, such as "UTC" or "Europe/Berlin".
	Timezone string
	// Every is the usual time between two runs, 10 s to 366 days. A call is a new run if half of it has passed.
	Every time.Duration
	// TTL is how long a run lasts without a renewal, 2 s to 1 h. The default is 30 s. The work may take longer.
	TTL time.Duration
	// RetryFailed lets a call repeat a run that has failed, for a scheduler that retries. If the run is lost, the call
	// then returns an [ErrLost], and an [ErrBusy] if the previous one still runs. It skips neither.
	RetryFailed bool
	// Again repeats the last run, however it has ended. Set it for one call on one replica, never in a scheduler. If the
	// sidecar refuses, the call returns an [ErrBusy].
	Again bool
}

// Validate returns an [ErrSetting] for what [Once] would refuse without asking the sidecar. Call it when the program
// starts, so that a mistake does not wait until the job is due. Only the sidecar refuses a Timezone that does not
// exist, a range that runs backwards, and a Schedule that is never due.
func (j Job) Validate() error {
	var why string
	switch fault := faultOf(j.Schedule); {
	case j.Name == "" || len(j.Name) > longestJobName || strings.Trim(j.Name, "-_") != j.Name ||
		strings.Trim(j.Name, "abcdefghijklmnopqrstuvwxyz0123456789-_") != "":
		why = `Name is not valid; use up to 63 of a-z, 0-9, "-" and "_", with a letter or digit at both ends`
	case (j.Schedule == "") == (j.Every == 0):
		why = "it has both or neither of Schedule and Every; set one"
	case j.Schedule != "" && fault != "":
		why = fmt.Sprintf("Schedule: %q %s", j.Schedule, fault)
	case j.Schedule != "" && !zoneName.MatchString(j.Timezone):
		why = fmt.Sprintf(`Timezone: %q is no name; set your scheduler's zone, such as "Europe/Berlin"`, j.Timezone)
	case j.Schedule == "" && j.Timezone != "":
		why = "Timezone has no effect with Every; leave it out"
	case j.Schedule == "" && (j.Every < shortestEvery || j.Every > longestEvery):
		why = fmt.Sprintf("Every: %v is out of range; use 10 s to 366 days", j.Every)
	case j.TTL != 0 && (j.TTL < shortestTTL || j.TTL > longestTTL):
		why = fmt.Sprintf("TTL: %v is out of range; use 2 s to 1 h", j.TTL)
	default:
		return nil
	}
	return newError(ErrSetting, "the job %q: %s", j.Name, why)
}

var (
	// The zone database of this machine may lack names that the sidecar knows, so only the form is checked.
	zoneName     = regexp.MustCompile(`^[A-Za-z][\w+/-]*$`)
	scheduleName = regexp.MustCompile(`^@(hourly|daily|midnight|weekly|monthly|yearly|annually)$`)
	// What an error calls each field of a crontab, and the pattern of its values.
	crontabFields = []struct{ name, values string }{
		{"minute (0-59)", `[1-5]?\d`},
		{"hour (0-23)", `1?\d|2[0-3]`},
		{"day of month (1-31)", `[1-9]|[12]\d|3[01]`},
		{"month (1-12 or jan-dec)", `[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec`},
		{"weekday (0-7 or sun-sat, but 7 for sun at the end of a range)", `[0-7]|sun|mon|tue|wed|thu|fri|sat`},
	}
)

// faultOf returns why the sidecar would refuse the schedule, or "" if it finds no reason.
func faultOf(schedule string) string {
	fields := strings.Fields(strings.ToLower(schedule))
	if scheduleName.MatchString(strings.Join(fields, " ")) {
		return ""
	} else if len(fields) != len(crontabFields) {
		return `is not valid; use five fields such as "0 2 * * *", @hourly, @daily, @weekly, @monthly, @yearly, or Every`
	}
	for at, field := range crontabFields {
		item := fmt.Sprintf(`(%[1]s|(\*|%[1]s-%[1]s)(/0*[1-9]\d*)?)`, "0*("+field.values+")")
		if strings.Contains(fields[at], "-sun") || !regexp.MustCompile("^"+item+"(,"+item+")*$").MatchString(fields[at]) {
			return "has a wrong " + field.name + "; use the forms 1,3 or 1-5/2 or */2, without L, W, # and ?"
		}
	}
	return ""
}

// Once runs work, unless another process has this run of the job. It is no scheduler: call it on every replica when
// the job is due. The sidecar learns how the work ended, and starts no other run of the job while this one lasts.
//
// The result ran says whether the work was called. It is false without an error if the run was skipped here.
// Once's own errors are [ErrSetting], [ErrUnavailable], [ErrLost] and [ErrBusy]. Report them like a failed
// job. A loss is an ErrLost, whatever the work then returns.
func Once(ctx context.Context, job Job, work Work) (ran bool, err error) {
	return packageSidecar().Once(ctx, job, work)
}

// Once is [Once] with this sidecar.
func (s *Sidecar) Once(ctx context.Context, job Job, work Work) (ran bool, err error) {
	what := fmt.Sprintf("the job %q", job.Name)
	if err := job.Validate(); err != nil {
		return false, s.givesUp(what, err)
	}
	c, err := s.newCall(what, work)
	if err != nil {
		return false, err
	}
	r := &jobRun{call: c, path: "/once/" + job.Name, ttl: cmp.Or(job.TTL, defaultTTL), id: url.Values{}}
	r.id.Set("run", newUUID())
	r.command = commandHash(work)
	if job.Again {
		r.repeats = repeatAny
	} else if job.RetryFailed {
		r.repeats = repeatFailed
	}
	// With a fixed slot, a retry cannot become a start of the next scheduled time.
	r.times = url.Values{"slot": {c.began.UTC().Format(time.RFC3339)}, "ttl": {inQuery(r.ttl)}}
	if job.Schedule == "" {
		r.times.Set("every", inQuery(job.Every))
		if job.Again {
			r.times.Del("slot") // Half an interval after the last run, the present time would be that of the next one.
		}
	} else {
		r.times.Set("schedule", job.Schedule)
		r.times.Set("timezone", job.Timezone)
	}
	how, err := c.runOnce(ctx, r, work)
	if err == errSkipped {
		return false, nil
	}
	return how != notStarted, err
}

// commandHash lets the sidecar warn if two functions share a job's name.
func commandHash(work Work) string {
	function := runtime.FuncForPC(reflect.ValueOf(work).Pointer())
	// Inlining can give one closure several names, so its place identifies it. A method value has only a name.
	id := function.Name()
	if file, line := function.FileLine(function.Entry()); strings.HasSuffix(file, ".go") {
		id = fmt.Sprintf("%s:%d", path.Base(file), line)
	}
	return fmt.Sprintf("%02x", sha256.Sum256([]byte(id))[0])
}

var errSkipped = errors.New("another process has this run")

// repeats says which runs a start may repeat. Its value is a part of the query.
type repeats string

const (
	repeatNone   repeats = ""
	repeatFailed repeats = "&retry_failed=true"
	repeatAny    repeats = "&again=true"
)

type jobRun struct {
	*call
	path    string
	ttl     time.Duration
	id      url.Values
	times   url.Values
	repeats repeats
	command string
	// The last texts that were logged. A renewal can repeat them.
	report, warning string
}

// post returns no error for 200 and 409.
func (r *jobRun) post(ctx context.Context) (answer, error) {
	target := r.path + "?" + r.id.Encode() + "&" + r.times.Encode()
	if !r.id.Has("by") {
		target += string(r.repeats) + "&command_hash=" + r.command
	}
	a, err := r.ask(ctx, http.MethodPost, target, answerTimeout)
	if err != nil {
		return a, err
	}
	r.tell(a.Report, &r.report)
	r.tell(a.Warning, &r.warning)
	switch {
	case a.status == http.StatusOK && a.Yours != nil && *a.Yours && a.By != "" && a.Slot.Unix() > 0:
		r.id.Set("by", cmp.Or(r.id.Get("by"), a.By))
		r.times.Set("slot", cmp.Or(r.times.Get("slot"), a.Slot.UTC().Format(time.RFC3339)))
	case a.status != http.StatusConflict || a.Yours == nil:
		return a, r.failure(a)
	}
	return a, nil
}

func (r *jobRun) tell(text string, last *string) {
	if text != "" && text != *last {
		*last = text
		r.log.Warn("bellwether: " + text)
	}
}

func (r *jobRun) grant(a answer) grant {
	return grant{term: uint64(a.Slot.Unix()), from: a.sent, validity: r.ttl}
}

func (r *jobRun) take(ctx context.Context) (grant, error) {
	// After a replica has died, the sidecar needs one ttl to be sure of that.
	limit := r.began.Add(max(shortestJobPatience, 2*r.ttl))
	for {
		a, err := r.post(ctx)
		if err == nil {
			r.succeeded()
			switch {
			case a.status == http.StatusOK && r.grant(a).isUsable():
				return r.grant(a), nil
			case a.status == http.StatusOK:
				err = errTooLate
			case r.repeats == repeatFailed && a.AskAgainIn != nil:
				err = errors.New(a.Error) // The run may be dead.
			default:
				return grant{}, r.refusal(a)
			}
		}
		pause := jobRetryPause
		if a.AskAgainIn != nil {
			pause = max(pause, a.AskAgainIn.duration())
		}
		if err := r.retry(ctx, err, pause, limit); err != nil {
			return grant{}, err
		}
	}
}

// How each release of the sidecar begins its refusal while the run of an earlier scheduled time lasts.
const stillRunning = "the last run is still running"

// refusal is errSkipped, unless a skip would hide that the work is not done.
func (r *jobRun) refusal(a answer) error {
	if r.repeats == repeatAny || r.repeats == repeatFailed && strings.HasPrefix(a.Error, stillRunning) {
		busy := newError(ErrBusy, "%s cannot run now: %s", r.what, a.Error)
		busy.Holder = a.By
		return busy
	} else if r.repeats == repeatFailed && a.State == "lost" {
		return newError(ErrLost, "%s: %s; RetryFailed repeats no lost run, so check what it has done, and set Again; "+
			"if its process was killed, make sure that it is dead, and first run bellwether once %s --forget",
			r.what, a.Error, path.Base(r.path))
	} else if a.Trouble == "failed" || a.Trouble == "lost" {
		r.log.Warn("bellwether: the call is skipped, but the run has not succeeded: " + a.Error +
			"; see RetryFailed and Again")
	}
	return errSkipped
}

func (r *jobRun) renew(ctx context.Context, _ grant) (grant, error) {
	a, err := r.post(ctx)
	if err == nil && a.status == http.StatusConflict {
		err = newError(ErrLost, "the run of %s is lost: %s", r.what, a.Error)
	}
	return r.grant(a), err
}

func (r *jobRun) pause(last grant, err error) time.Duration {
	if err != nil {
		return jobRetryPause
	}
	return last.untilRenewal()
}

// giveBack tries for one ttl, because without its end a run counts as lost. After ctx is done it tries only briefly.
func (r *jobRun) giveBack(ctx context.Context, how ending) {
	if how == completed {
		r.id.Set("exit_code", "0")
	} else if how == failed {
		r.id.Set("exit_code", "1")
	}
	ctx, cancel := context.WithTimeout(ctx, r.ttl)
	defer cancel()
	err := errors.New("not tried")
	for ctx.Err() == nil {
		if err = r.end(ctx, answerTimeout); err == nil || errors.Is(err, ErrSetting) {
			break
		}
		sleep(ctx, jobRetryPause)
	}
	// Twice, because the sidecar may have closed a connection that was idle.
	for try := 0; try < 2 && err != nil && !errors.Is(err, ErrSetting); try++ {
		err = r.end(context.Background(), giveBackTimeout)
	}
	if err != nil {
		r.log.Warn("bellwether: the end of the run is not recorded, so it will count as lost", "error", err)
	}
}

func (r *jobRun) end(ctx context.Context, timeout time.Duration) error {
	a, err := r.ask(ctx, http.MethodPost, r.path+"/end?"+r.id.Encode(), timeout)
	// 409: an earlier try has arrived, or the run is not this one's.
	if err == nil && a.status != http.StatusOK && a.status != http.StatusConflict {
		return r.failure(a)
	}
	return err
}
