// The guides about clusters and shared subscriptions, and the commands of "Run a cluster".
import { assert, it } from "@effect/vitest"
import { expect, onTestFinished } from "vitest"
import { missingHaProxy } from "../../../support/HaProxy.ts"
import { missingPostgres, PostgresServer } from "../../../support/PostgresServer.ts"
import { canRunGuides, Guide } from "./Guide.ts"

/**
 * Builds the machines 10.0.0.1 to 10.0.0.3 inside the guide's network, each with its own ports and folder. The shell
 * itself is 10.0.0.10. After `on_machine N`, emqttd runs on that machine.
 */
const machines = `
home=$PWD
mkdir 1 2 3 10
ip link add lan type bridge
ip address add 10.0.0.10/24 dev lan
ip link set lan up
networks=([10]=$$)
for n in 1 2 3; do
  read -r "networks[n]" < <(exec unshare --net sh -c 'echo $$; exec sleep infinity')
  ip link add "to$n" type veth peer name eth0 netns "\${networks[n]}"
  ip link set "to$n" master lan up
  nsenter -t "\${networks[n]}" -n sh -ec \\
    "ip link set lo up; ip address add 10.0.0.$n/24 dev eth0; ip link set eth0 up"
done
printf '127.0.0.1 localhost %s\\n10.0.0.10 broker.example.com db1.example.com db2.example.com\\n' "$HOSTNAME" > /etc/hosts
on_machine() { machine=$1; cd "$home/$1"; }
emqttd() { nsenter -t "\${networks[machine]}" -n emqttd "$@"; }
`

it("a second node joins by invitation, and knows the users of the first", canRunGuides, async () => {
  const guide = new Guide("docs/guides/add-a-node.md")
  await guide.shell(machines)
  const [line = ""] = /^emqttd --cluster 10\.0\.0\.1:4370 .*/m.exec(await guide.run("Join the cluster")) ?? []
  await guide.run("Check that it works")
  await guide.shell(line)
  assert.include(await guide.run("Try a cluster on one machine"), "from node one")

  await expect(guide.shell("on_machine 10; emqttd pub -h 10.0.0.2 -t a -m b")).rejects.toThrow(/not authori[sz]ed/i)
  await expect(guide.shell(`on_machine 3; ${line} --data late`)).rejects.toThrow("token")
  assert.match(await guide.shell("on_machine 2; emqttd; emqttd ctl cluster status"), /emqttd@10\.0\.0\.1 +alive/)

  assert.match(await guide.run(), /emqttd@127\.0\.0\.1:4371 +alive/)
})

it("a session survives the loss of its node behind HAProxy", canRunGuides, async ({ skip }) => {
  const missing = missingPostgres ?? missingHaProxy
  skip(missing !== undefined, missing)
  const database = PostgresServer.start()
  onTestFinished(() => database.stop())
  database.query("CREATE USER postgres SUPERUSER")
  const guide = new Guide("docs/guides/high-availability.md")
  await guide.shell(machines)
  // `forward` listens only on the shell's loopback, which the machines do not reach.
  await guide.shell(`haproxy -D -f <(echo "listen database
    bind 10.0.0.10:5432
    server postgres unix@${database.directory}/.s.PGSQL.5432")`)

  await guide.run("Test the failover")
  await guide.shell("for n in 1 2 3; do eventually curl -sf http://10.0.0.$n:18083/readyz; done")
  await guide.run("Check that the session survived")
  await guide.shell(`find_owner() {
      for n in 1 2 3; do on_machine $n; has_output ' 1 on this node' 'emqttd ctl cluster status' && return; done
    }
    eventually find_owner; stop_broker KILL`)
  assert.include(await guide.run(), "survives the crash")

  await expect(guide.shell("emqttd pub -h broker.example.com --cafile emqttd-ca.crt -t a -m b"))
    .rejects.toThrow(/not authori[sz]ed/i)
})

it("each job waits through a crash, and goes to one worker or the dead-letter topic", canRunGuides, async () => {
  const guide = new Guide("docs/guides/job-queue.md")
  assert.match(await guide.run("Take one job at a time"), /^\$share\/workers\/jobs +4 +60 +2 +0$/m)
  assert.strictEqual(await guide.run("Set a timeout and a retry limit"), "job 1\njob 2\njob 3\njob 4\n")
  await guide.run("Find poison messages in the dead-letter queue")
  // This worker reads its CONNACK and the start of the job, and closes its socket.
  await guide.shell(String.raw`emqttd pub $login -q 1 -t jobs -m 'job 5'
    for attempt in 1 2 3; do
      exec 7<>/dev/tcp/127.0.0.1/1883
      printf '\x10\x23\0\4MQTT\4\xc0\0\0\0\x08worker-1\0\3ann\0\x08PASSWORD' >&7
      head -c 5 <&7 >/dev/null
      exec 7>&-
    done`)
  assert.match(await guide.run(), /^dead\/workers\/disconnected\/3\/jobs job 5$/m)
})

it("an operator removes and replaces nodes, rotates the secret and starts workers", canRunGuides, async () => {
  const guide = new Guide("docs/operate/cluster.md")
  await guide.shell(machines)
  await guide.shell(`head -c 32 /dev/urandom | base64 > secret
    start() { emqttd --cluster 10.0.0.1 --cluster-secret-file ../secret; }
    has() { { emqttd ctl cluster status || true; } | grep -E "emqttd@10.0.0.$1 +$2"; }
    on_machine 1; emqttd init --user ann --no-tls
    for n in 1 3 2; do on_machine $n; start; done
    for n in 1 3; do eventually has $n 'alive .* up'; done
    emqttd sub -i meter -c -q 1 -t orders -E
    emqttd pub -q 1 -t orders -m moved`)

  await guide.run("Remove it")
  await guide.shell("stop_broker; rm -r data; on_machine 1")
  assert.strictEqual(await guide.shell("emqttd sub -i meter -c -q 1 -t orders -C 1 -W 60"), "moved\n")

  await guide.shell("on_machine 3; stop_broker KILL; rm -r data; on_machine 1; eventually has 3 dead")
  await guide.run("Adopt the disk of a dead node")
  assert.notMatch(await guide.shell("emqttd ctl cluster status"), /emqttd@10\.0\.0\.3 +dead/)

  await guide.shell(`on_machine 2; start; eventually has 1 'alive .* up'
    emqttd sub -i valve -c -q 1 -t commands -E
    emqttd pub -q 1 -t commands -m salvaged
    stop_broker KILL
    for folder in /mnt /var/lib; do mount -t tmpfs none $folder; done
    mkdir /mnt/old-disk /var/lib/emqttd; cp -a data /mnt/old-disk/emqttd
    on_machine 1; eventually has 2 dead`)
  await guide.run("If an adopted store reappears")
  assert.strictEqual(await guide.shell("emqttd sub -i valve -c -q 1 -t commands -C 1 -W 60"), "salvaged\n")

  await guide.shell(`on_machine 2; start; prints store_adopted 'emqttd ctl alerts list'
    cp -a data/adopted-* /var/lib/emqttd/adopted-2030-01-01T00-00-00.000Z`)
  await guide.run("Join a node that already has data")
  await guide.shell("grep -q valve adopted.ndjson; emqttd ctl cluster leave; stop_broker; rm -r data")

  await guide.shell(`on_machine 3; emqttd init --user bob --no-tls; start
    prints 'foreign node' 'emqttd ctl cluster status'; stop_broker`)
  await guide.run("Use all CPU cores with workers")
  await guide.shell("start; prints ann 'emqttd ctl users list'")

  await guide.shell(`reload() { for n in 1 3; do on_machine $n; emqttd ctl reload; done; }
    sed -i "1i $(head -c 32 /dev/urandom | base64)" ../secret; reload
    sed -i 2d ../secret; reload
    eventually has 1 'alive .* up'`)
  assert.include(guide.brokerLogs, "cluster: secret changed")

  await guide.shell("on_machine 2")
  await guide.run()
  await guide.shell("prints emqttd-4@ 'emqttd ctl cluster status'")
})
