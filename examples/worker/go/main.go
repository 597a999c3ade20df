// A worker that posts each job's payload to a URL. Copy it, and replace handle().
//
//	SELECT pgcursus.create_topic('webhooks');
//	SELECT pgcursus.configure_queue('senders', topic => 'webhooks');
//	SELECT pgcursus.publish('webhooks', payload => '{"order": 7}');
//
//	go build
//	DATABASE_URL=postgres://shop@localhost/shop ./worker --url http://localhost:8000/
//
// It runs one job at a time, so start several processes for more. SIGTERM lets the running job finish.
// See docs/guides/queues.md.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

const (
	queue        = "senders"
	topic        = "webhooks"
	lease        = time.Minute
	queryTimeout = 20 * time.Second // ends the wait for a server that has vanished, as in a failover
)

var (
	url      = flag.String("url", "", "the receiver of the jobs")
	extendMs = flag.Int("extend-ms", 15000, "the interval of extend(), well below the lease")
	pollMs   = flag.Int("poll-ms", 2000, "the interval of take(), which finds due retries and expired leases")
	client   = http.Client{Timeout: 5 * time.Minute}
)

type Job struct {
	ID      int64
	Receipt string
	Payload []byte
}

// handle does the work. ctx ends if the lease is lost. A job can run more than once, so the receiver gets its ID.
func handle(ctx context.Context, job Job) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, *url, bytes.NewReader(job.Payload))
	if err != nil {
		return err
	}
	request.Header.Set("Idempotency-Key", strconv.FormatInt(job.ID, 10))
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= 300 {
		return fmt.Errorf("HTTP status %d", response.StatusCode)
	}
	return nil
}

// pause waits for the time or for the end of ctx, and returns whether the time has passed.
func pause(ctx context.Context, duration time.Duration) bool {
	select {
	case <-time.After(duration):
		return true
	case <-ctx.Done():
		return false
	}
}

// isLeaseLost tells whether the receipt is no longer valid. Another worker may then have the job.
func isLeaseLost(err error) bool {
	pgErr, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pgErr.Code == "55000" // object_not_in_prerequisite_state
}

func exec(pool *pgxpool.Pool, sql string, arguments ...any) error {
	ctx, cancel := context.WithTimeout(context.Background(), queryTimeout)
	defer cancel()
	_, err := pool.Exec(ctx, sql, arguments...)
	return err
}

// listen wakes the worker when the topic has new records, until its connection fails.
// pgcursus.listen() also notifies once at its start, which covers an outage.
func listen(ctx context.Context, pool *pgxpool.Pool, wake chan<- struct{}) error {
	setup, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	conn, err := pgx.ConnectConfig(setup, pool.Config().ConnConfig)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	if _, err := conn.Exec(setup, "SELECT pgcursus.listen($1)", topic); err != nil {
		return err
	}
	for {
		if _, err := conn.WaitForNotification(ctx); err != nil {
			return err
		}
		select {
		case wake <- struct{}{}:
		default: // the worker has yet to see the previous one
		}
	}
}

func keepListening(ctx context.Context, pool *pgxpool.Pool, wake chan<- struct{}) {
	for ctx.Err() == nil {
		if err := listen(ctx, pool, wake); ctx.Err() == nil {
			log.Printf("could not listen: %v", err)
		}
		pause(ctx, time.Second)
	}
}

// take is not cancelled by SIGTERM, because the server may already have leased a job.
func take(pool *pgxpool.Pool) (job Job, found bool) {
	ctx, cancel := context.WithTimeout(context.Background(), queryTimeout)
	defer cancel()
	row := pool.QueryRow(ctx, "SELECT id, receipt, payload FROM pgcursus.take($1, $2, lease => $3)", queue, topic, lease)
	err := row.Scan(&job.ID, &job.Receipt, &job.Payload)
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		log.Printf("could not take a job: %v", err)
	}
	return job, err == nil
}

// keepLease extends the lease until the job ends or the lease is lost.
func keepLease(running context.Context, pool *pgxpool.Pool, job Job) {
	for pause(running, time.Duration(*extendMs)*time.Millisecond) {
		if err := exec(pool, "SELECT pgcursus.extend($1, $2)", lease, job.Receipt); err != nil {
			log.Printf("job %d: could not extend the lease: %v", job.ID, err)
			if isLeaseLost(err) {
				return
			}
		}
	}
}

// report reports the outcome. It tries for as long as a lease lasts, so that a short outage does not repeat the job.
func report(pool *pgxpool.Pool, job Job, failure error) {
	for deadline := time.Now().Add(lease); time.Now().Before(deadline); time.Sleep(time.Second) {
		var err error
		if failure == nil {
			err = exec(pool, "SELECT pgcursus.acknowledge($1)", job.Receipt)
		} else {
			err = exec(pool, "SELECT pgcursus.retry($1, error => $2)", job.Receipt, failure.Error())
		}
		if err == nil {
			return
		}
		log.Printf("job %d: could not report the outcome: %v", job.ID, err)
		if isLeaseLost(err) {
			return
		}
	}
}

func run(pool *pgxpool.Pool, job Job) {
	running, cancel := context.WithCancel(context.Background())
	var keeping sync.WaitGroup
	keeping.Go(func() {
		keepLease(running, pool, job)
		cancel()
	})
	failure := handle(running, job)
	if failure != nil {
		log.Printf("job %d failed: %v", job.ID, failure)
	}
	cancel()
	keeping.Wait()
	report(pool, job, failure)
}

func main() {
	flag.Parse()
	if *url == "" {
		log.Fatal("--url is required")
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	context.AfterFunc(ctx, func() {
		stop() // a second signal ends the process at once
		log.Print("stopping")
	})
	pool, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()

	wake := make(chan struct{}, 1) // keeps a notification that arrives during take()
	go keepListening(ctx, pool, wake)
	for ctx.Err() == nil {
		if job, found := take(pool); found {
			run(pool, job)
			continue
		}
		select {
		case <-wake:
		case <-time.After(time.Duration(*pollMs) * time.Millisecond):
		case <-ctx.Done():
		}
	}
}
