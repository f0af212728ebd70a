// Holds a lock and runs a queue worker over mufakat's HTTP API, by the rules of docs/reference/own-client.md.
// Copy this file and replace main. It needs Go 1.27, and nodes of 0.7.0 or later.
//
//	export MUFAKAT_URL=http://localhost:8001,http://localhost:8002,http://localhost:8003
//	go run mufakat.go lock report
//	go run mufakat.go work mails
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

func main() {
	ttl := flag.Duration("ttl", 30*time.Second, "how long a crashed process keeps its lock or message")
	busy := flag.Duration("busy", 5*time.Second, "how long the example's work takes")
	flag.Parse()
	if flag.NArg() != 2 || !slices.Contains([]string{"lock", "work"}, flag.Arg(0)) || os.Getenv("MUFAKAT_URL") == "" {
		log.Fatal("Set MUFAKAT_URL, and pass `lock NAME` or `work QUEUE`.")
	}
	client := &Client{URLs: strings.Split(os.Getenv("MUFAKAT_URL"), ","), Token: os.Getenv("MUFAKAT_TOKEN")}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	var err error
	if flag.Arg(0) == "lock" {
		err = client.WithLock(ctx, flag.Arg(1), *ttl, func(ctx context.Context, fencingToken int64) error {
			fmt.Println("holding", fencingToken) // Pass the token along with every write to your resource.
			return sleep(ctx, *busy)
		})
	} else {
		err = client.Work(ctx, flag.Arg(1), *ttl, func(ctx context.Context, message Message) error {
			var mail struct{ To string }
			if err := json.Unmarshal(message.Data, &mail); err != nil {
				return err
			}
			fmt.Println("mailing", mail.To)
			return sleep(ctx, *busy)
		})
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}

// Client is safe for concurrent use.
type Client struct {
	URLs    []string    // The nodes of one cluster, such as http://localhost:8001.
	Token   string      // An access token, if the cluster requires one.
	HTTP    http.Client // Set its Transport to trust a private CA.
	current atomic.Int64
}

// ErrLost means that another process may have the lock or the message.
var ErrLost = errors.New("the lease was lost")

const (
	longPoll = 20 * time.Second
	minTTL   = time.Second
)

// WithLock waits for the lock until ctx ends, and holds it until work returns. If the lock is lost, work's context is
// cancelled and the result is ErrLost. That can come too late, so the resource must refuse older fencing tokens.
func (c *Client) WithLock(ctx context.Context, name string, ttl time.Duration, work func(context.Context, int64) error) (err error) {
	if ttl < minTTL {
		return fmt.Errorf("ttl must be at least %v", minTTL)
	}
	var opened struct{ Session string }
	sent, err := c.call(ctx, request{"POST", "/session", fields{"ttl": ttl.Seconds()}, attemptTime(ttl)}, &opened)
	if err != nil {
		return err
	}
	path := "/session/" + url.PathEscape(opened.Session)

	var granted atomic.Int64 // The fencing token, or 0 while waiting.
	held, stopRenewing := keep(ctx, sent, ttl, func(ctx context.Context) (time.Time, error) {
		// Read this first: a renewal that was sent before the grant does not see the lock.
		token := granted.Load()
		var renewed struct{ Locks []grant }
		sent, err := c.call(ctx, request{"PUT", path, fields{"locks": []string{name}}, attemptTime(ttl)}, &renewed)
		// An operator can release the lock while the session lives on. Its token is then null, which decodes as 0.
		if err == nil && token != 0 && !slices.Contains(renewed.Locks, grant{token}) {
			err = errors.New("the lock was released")
		}
		return sent, err
	})
	defer func() {
		lost := stopRenewing()
		// Closing also cleans up after an acquire that got no reply.
		wasHeld := c.closeSession(path, name, ttl)
		if lost != nil {
			err = lost
		} else if granted.Load() != 0 && !wasHeld {
			err = fmt.Errorf("%w: the lock was released", ErrLost)
		}
	}()

	acquire := fields{"session": opened.Session, "timeout": longPoll.Seconds()}
	for granted.Load() == 0 {
		// Each request starts at the back of the lock's wait queue.
		var reply grant
		_, err := c.call(held, request{"POST", "/lock/" + url.PathEscape(name), acquire, longPoll + attemptTime(ttl)}, &reply)
		var refusal *Refusal
		if err != nil && !(errors.As(err, &refusal) && (refusal.Code == "lock_held" || refusal.Code == "cancelled")) {
			return err
		}
		granted.Store(reply.FencingToken)
	}
	if err := held.Err(); err != nil {
		return err
	}
	return work(held, granted.Load())
}

type grant struct {
	FencingToken int64 `json:"fencing_token"`
}

// closeSession returns false if the cluster says that the session no longer held the lock.
func (c *Client) closeSession(path, lock string, ttl time.Duration) bool {
	ctx, cancel := context.WithTimeout(context.Background(), min(ttl, 10*time.Second))
	defer cancel()
	var closed struct{ Released []string }
	_, err := c.call(ctx, request{"DELETE", path, nil, attemptTime(ttl)}, &closed)
	var refusal *Refusal
	if errors.As(err, &refusal) && refusal.Code == "session_expired" {
		return refusal.Retried // An earlier attempt may have closed it.
	}
	if err != nil {
		log.Printf("%s was not released, and blocks others until it expires: %v", lock, err)
	}
	return err != nil || slices.Contains(closed.Released, lock)
}

// Message is one delivery. A message can be delivered again, so its handler must be idempotent.
type Message struct {
	ID       string
	Attempt  int
	Data     json.RawMessage
	AckToken string `json:"ack_token"`
}

// Work handles one message at a time; call it from several goroutines for more. An error from handle fails the
// delivery, and the queue retries it. When ctx ends, Work lets the running handler finish, and returns.
func (c *Client) Work(ctx context.Context, queue string, visibility time.Duration, handle func(context.Context, Message) error) error {
	if visibility < minTTL {
		return fmt.Errorf("visibility must be at least %v", minTTL)
	}
	path := "/queue/" + url.PathEscape(queue) + "/receive"
	receive := fields{"wait": longPoll.Seconds(), "visibility": visibility.Seconds()}
	for {
		// If a reply is lost, its message is delivered again after the visibility timeout.
		var received struct{ Messages []Message }
		sent, err := c.call(ctx, request{"POST", path, receive, longPoll + attemptTime(visibility)}, &received)
		if err != nil {
			return err
		}
		for _, message := range received.Messages {
			if err := c.deliver(message, sent, visibility, handle); err != nil {
				log.Printf("message %s may be delivered again: %v", message.ID, err)
			}
		}
	}
}

func (c *Client) deliver(message Message, sent time.Time, visibility time.Duration, handle func(context.Context, Message) error) (err error) {
	post := func(ctx context.Context, action string, body fields) (time.Time, error) {
		ctx, cancel := context.WithTimeout(ctx, visibility)
		defer cancel()
		body["ack_token"] = message.AckToken
		return c.call(ctx, request{"POST", "/queue/" + action, body, attemptTime(visibility)}, &struct{}{})
	}
	extend := func(ctx context.Context) (time.Time, error) {
		return post(ctx, "extend", fields{"visibility": visibility.Seconds()})
	}
	// The lease counts from before the wait for the message, which may have used it up.
	if time.Since(sent) > usableTime(visibility)/3 {
		if sent, err = extend(context.Background()); err != nil {
			return err
		}
	}
	held, stopRenewing := keep(context.Background(), sent, visibility, extend)
	failure := handle(held, message)
	if lost := stopRenewing(); lost != nil {
		return lost
	}
	if failure != nil {
		_, err = post(context.Background(), "nack", fields{"reason": fmt.Sprintf("%.1000s", failure.Error())})
	} else {
		_, err = post(context.Background(), "ack", fields{})
	}
	return errors.Join(failure, err)
}

// keep renews a lease whose request was sent at the given time. The context ends with its parent, or when the lease is
// lost. Renewals go on until stop, because the work may still be winding down. stop returns ErrLost or nil.
func keep(parent context.Context, sent time.Time, ttl time.Duration, renew func(context.Context) (time.Time, error)) (held context.Context, stop func() error) {
	held, lose := context.WithCancelCause(parent)
	running, stopRunning := context.WithCancel(context.Background())
	result := make(chan error, 1)
	go func() {
		var err error
		for err == nil && sleep(running, time.Until(sent.Add(usableTime(ttl)/3))) == nil {
			// The lease ends at its deadline, even if a renewal is under way.
			ctx, cancel := context.WithDeadline(running, sent.Add(usableTime(ttl)))
			var renewed time.Time
			if renewed, err = renew(ctx); err == nil {
				sent = renewed
			}
			cancel()
		}
		if time.Since(sent) >= usableTime(ttl) {
			err = errors.New("it was not renewed in time")
		} else if errors.Is(err, context.Canceled) {
			err = nil // stop has interrupted a renewal.
		}
		if err != nil {
			err = fmt.Errorf("%w: %v", ErrLost, err)
		}
		lose(err)
		result <- err
	}()
	return held, func() error {
		stopRunning()
		return <-result
	}
}

// usableTime allows for clock drift, and for a jump of the leader's clock.
func usableTime(ttl time.Duration) time.Duration { return ttl - ttl/50 - 200*time.Millisecond }

// attemptTime leaves time to try other nodes before the lease ends.
func attemptTime(ttl time.Duration) time.Duration { return min(ttl/6, 5*time.Second) }

type fields map[string]any

type request struct {
	method, path string
	body         fields
	timeout      time.Duration // For each attempt.
}

// Refusal is a node's final answer. docs/reference/errors.md lists the codes.
type Refusal struct {
	Code, Message string
	Retried       bool // An earlier attempt failed, and may have taken effect.
}

func (r *Refusal) Error() string { return r.Code + ": " + r.Message }

// call tries the nodes in turn until one gives a final answer or ctx ends, and returns when it sent the last attempt.
// Use it only for requests that are safe to repeat: a publish would need an Idempotency-Key.
func (c *Client) call(ctx context.Context, r request, reply any) (time.Time, error) {
	if len(c.URLs) == 0 {
		return time.Time{}, errors.New("the client has no URLs")
	}
	for attempt := 0; ; attempt++ {
		node := c.current.Load()
		sent := time.Now()
		err := c.send(ctx, c.URLs[node], r, reply)
		var refusal *Refusal
		if errors.As(err, &refusal) {
			refusal.Retried = attempt > 0
		}
		if err == nil || refusal != nil {
			return sent, err
		}
		if ctx.Err() == nil {
			c.current.CompareAndSwap(node, (node+1)%int64(len(c.URLs)))
			if attempt < len(c.URLs) {
				log.Printf("trying another node, because %s failed: %v", c.URLs[node], err)
			}
		}
		if sleep(ctx, min(time.Duration(attempt)*50*time.Millisecond, 500*time.Millisecond)) != nil {
			return sent, fmt.Errorf("no node answered in time: %w", ctx.Err())
		}
	}
}

func (c *Client) send(ctx context.Context, node string, r request, reply any) error {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	var body []byte
	if r.body != nil {
		body, _ = json.Marshal(r.body) // The fields are strings and finite numbers.
	}
	req, err := http.NewRequestWithContext(ctx, r.method, strings.TrimRight(node, "/")+"/v1"+r.path, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("%q is not a URL", node)
	}
	req.Header.Set("Content-Type", "application/json")
	if c.Token != "" {
		req.Header.Set("Authorization", "Bearer "+c.Token)
	}
	response, err := c.HTTP.Do(req)
	if err != nil {
		return errors.Unwrap(err) // The wrapper shows the URL, and a session's id in it is a secret.
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode == http.StatusOK {
		return json.Unmarshal(answer, reply)
	}
	var failure struct{ Error *Refusal }
	if json.Unmarshal(answer, &failure) != nil || failure.Error == nil {
		return fmt.Errorf("%s is not a reply of mufakat", response.Status)
	}
	if response.StatusCode == http.StatusTooManyRequests || response.StatusCode >= 500 {
		return errors.New(failure.Error.Error()) // Temporary, so not a Refusal.
	}
	return failure.Error
}

func sleep(ctx context.Context, duration time.Duration) error {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
	return ctx.Err()
}
