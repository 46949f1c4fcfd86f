/* The mode resume: devices with their own users and persistent sessions connect, and retry until they are in.
 * Meanwhile a connected client measures its latency in a second thread, so that handshakes here do not delay it. */
#define _GNU_SOURCE
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "loadgen.h"

#define CONNECT_TIMEOUT (10 * SEC)
#define PROBE_INTERVAL (5 * MSEC)
#define DELIVERY_PATIENCE (10 * SEC)

struct device {
    uint64_t due; /* the time of its next attempt */
    uint32_t abandoned; /* attempts that have timed out, and may still take over a later connection */
    bool back, reached;
};

static struct conn *conns;
static struct device *devices;
static uint32_t count, back, absent, reached, taken_over;

/* Each line is NAME:PASSWORD. The last one belongs to the connected client. */
static void read_users(void)
{
    FILE *file = opt.users ? fopen(opt.users, "r") : NULL;
    if (!file)
        die("--users: expected a file that can be read");
    uint32_t n = 0;
    for (char line[4096]; fgets(line, sizeof line, file); n++) {
        char *name = strndup(line, strcspn(line, "\n")), *colon = strchr(name, ':');
        if (!colon)
            die("%s:%u: expected NAME:PASSWORD", opt.users, n + 1);
        *colon = 0;
        if (n % 1024 == 0)
            conns = xrealloc(conns, (n + 1024) * sizeof *conns);
        conns[n] = (struct conn){.id = n, .name = name, .password = colon + 1, .persistent = true};
    }
    fclose(file);
    if (n < 2)
        die("%s: expected at least two users", opt.users);
    count = n - 1;
    conns[count].persistent = false;
    devices = xcalloc(count, sizeof *devices);
}

static size_t topic_of(const struct conn *c, char *topic, size_t size)
{
    return (size_t)snprintf(topic, size, "%s/%u", opt.prefix, c->id);
}

static void subscribe_own(struct worker *w, struct conn *c)
{
    char topic[128], *filter = topic;
    topic_of(c, topic, sizeof topic);
    conn_subscribe(c, 1, &filter, 1, 1);
    conn_flush(w, c);
}

static void send_to(struct worker *w, struct conn *from, const struct conn *to, uint64_t at)
{
    char topic[128];
    size_t len = topic_of(to, topic, sizeof topic);
    conn_publish(w, from, topic, len, 0, false, (struct stamp){.at = at}, opt.size);
}

/* ---- the connected client ------------------------------------------------ */

static struct hist latency;
static uint64_t probe_stops;

static void on_echo(struct worker *w, struct conn *c, const struct message *m)
{
    struct stamp stamp;
    (void)c;
    if (m->payload_len < sizeof stamp)
        return;
    memcpy(&stamp, m->payload, sizeof stamp);
    hist_add(&latency, w->now > stamp.at ? w->now - stamp.at : 0);
}

static void *probe(void *worker)
{
    struct worker *w = worker;
    struct conn *c = &conns[count];
    for (uint64_t due = now_ns(); !peek(&probe_stops) && c->state == CONN_UP;) {
        uint64_t now = now_ns();
        for (; due <= now; due += PROBE_INTERVAL)
            send_to(w, c, c, due);
        conn_flush(w, c);
        pump(w, due - now);
    }
    /* The slowest messages may still be on their way. */
    for (uint64_t end = now_ns() + DELIVERY_PATIENCE; w->n.received < w->n.sent && now_ns() < end;)
        pump(w, MSEC);
    return NULL;
}

static struct worker *connect_probe(void)
{
    static const struct handlers on = {.up = subscribe_own, .message = on_echo};
    struct worker *w = xcalloc(1, sizeof *w);
    worker_init(w, 1, opt.server, &on, NULL);
    conn_open(w, &conns[count]);
    for (uint64_t end = now_ns() + CONNECT_TIMEOUT; !w->n.subacks; pump(w, MSEC))
        if (now_ns() > end || w->n.refused)
            die("the connected client cannot connect");
    return w;
}

/* ---- the devices --------------------------------------------------------- */

static void on_back(struct worker *w, struct conn *c)
{
    (void)w;
    back += !devices[c->id].back;
    devices[c->id].back = true;
}

static void on_up(struct worker *w, struct conn *c)
{
    absent += !c->session_present;
    if (c->session_present && !opt.per_conn)
        on_back(w, c);
    else
        subscribe_own(w, c);
}

static void retry_later(struct worker *w, struct conn *c)
{
    devices[c->id].due = w->now + SEC + (uint64_t)(drand48() * 4 * SEC);
}

/* A busy broker can read an abandoned CONNECT after the next one, and then closes the later connection. */
static void on_down(struct worker *w, struct conn *c)
{
    struct device *d = &devices[c->id];
    if (d->back && d->abandoned) {
        d->abandoned--;
        taken_over++;
    }
    back -= d->back;
    d->back = false;
    retry_later(w, c);
}

static void on_message(struct worker *w, struct conn *c, const struct message *m)
{
    (void)w, (void)m;
    reached += !devices[c->id].reached;
    devices[c->id].reached = true;
}

/* Returns false if fewer than `goal` devices are back at the deadline. */
static bool connect_until(struct worker *w, uint32_t goal, uint64_t deadline)
{
    for (uint64_t next_scan = 0; back < goal; pump(w, MSEC)) {
        uint64_t now = now_ns();
        if (now > deadline)
            return false;
        if (now < next_scan)
            continue;
        next_scan = now + MSEC;
        for (uint32_t i = 0; i < count; i++) {
            struct conn *c = &conns[i];
            if (c->state == CONN_CLOSED && devices[i].due <= now) {
                if (w->handshakes < opt.at_once && !conn_open(w, c))
                    retry_later(w, c);
            } else if (c->state != CONN_CLOSED && c->state != CONN_UP && c->opened_at + CONNECT_TIMEOUT < now) {
                w->n.refused++;
                devices[i].abandoned++;
                conn_close(w, c, false);
                retry_later(w, c);
            }
        }
    }
    return true;
}

/* Sends a message to each device, to see whether its session still has the subscription. */
static void reach_all(struct worker *w, struct worker *sender)
{
    for (uint32_t i = 0; i < count; i++)
        send_to(sender, &conns[count], &conns[i], 0);
    conn_flush(sender, &conns[count]);
    for (uint64_t end = now_ns() + DELIVERY_PATIENCE; reached < count && now_ns() < end; pump(w, MSEC))
        pump(sender, 0);
}

int mode_resume(void)
{
    static const struct handlers on = {.up = on_up, .down = on_down, .subscribed = on_back, .message = on_message};
    read_users();
    struct worker *w = xcalloc(1, sizeof *w);
    worker_init(w, 0, opt.server, &on, NULL);
    struct watch before = watch_now();
    struct worker *prober = connect_probe();
    pthread_t thread;
    if (pthread_create(&thread, NULL, probe, prober))
        die("cannot start a thread");
    for (uint32_t i = 0; i < count; i++)
        devices[i].due = before.at + (uint64_t)(drand48() * opt.spread * SEC);

    uint64_t deadline = before.at + (uint64_t)(opt.secs * SEC);
    bool most = connect_until(w, count - count / 100, deadline);
    struct watch after = watch_now();
    uint32_t counted = back;
    __atomic_store_n(&probe_stops, 1, __ATOMIC_RELAXED);
    pthread_join(thread, NULL);
    bool all = most && connect_until(w, count, deadline);
    if (all)
        reach_all(w, prober);

    uint64_t lost = (all ? count - reached : 0) + (latency.count ? 0 : 1);
    out_num("back", counted);
    out_num("back_ms", (double)(after.at - before.at) / 1e6);
    out_num("retries", (double)(w->n.refused + taken_over));
    out_num("never_back", count - back);
    out_num("sessions_absent", absent);
    out_num("lost", (double)lost);
    out_num("conn_lost", (double)(w->n.lost_conns + prober->n.lost_conns - taken_over));
    out_num("sub_failures", (double)w->n.sub_failures);
    out_latency("latency", &latency);
    out_used(&before, &after, "conns", counted);
    if (opt.pid)
        out_num("broker_earlier_cpu_s", before.broker.cpu);
    return (all && !lost) || !opt.strict ? 0 : 1;
}
