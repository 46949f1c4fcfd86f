// Hints and files for the service and for a container. Each command runs in a mount namespace with its own /etc, /run
// and /var/lib. Root without capabilities stands in for a user who does not own the files.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { onlyIf } from "../support/applicable.ts"
import { projectRoot } from "../support/brokerCommand.ts"
import { freePort } from "../support/freePort.ts"
import { run, type SpawnOptions } from "./EmqttdProcess.ts"

const isHidden = [projectRoot, process.execPath].some((file) => /^\/(?:run|var\/lib|etc)\//.test(file))
const mayMount = !isHidden && process.getuid?.() === 0 &&
  spawnSync("unshare", ["-m", "mount", "--bind", "/tmp", "/run"]).status === 0

let root = ""
const inside = (file: string) => path.join(root, file)
const write = (file: string, text = "") => {
  fs.mkdirSync(path.dirname(inside(file)), { recursive: true })
  fs.writeFileSync(inside(file), text)
}

const config = "/etc/emqttd/emqttd.toml"
const data = "/var/lib/emqttd"
const service = { uid: 321, gid: 322 }

beforeEach(() => {
  root = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-installed-"))
  write("/etc/passwd", `emqttd:x:${service.uid}:${service.gid}::${data}:/bin/false\n`)
  write(config, `[node]\ndata_dir = "${data}"\n`)
  fs.mkdirSync(inside(data), { recursive: true, mode: 0o700 })
  fs.chownSync(inside(data), service.uid, service.gid)
})
afterEach(() => fs.rmSync(root, { recursive: true, force: true }))

const emqttd = (words: string, { environment, ...options }: SpawnOptions = {}) => {
  const script = 'for one in /run /var/lib /etc; do mount --bind ".$one" $one || exit; done; umask 077; exec "$@"'
  return run(words.split(" "), {
    cwd: root,
    within: ["unshare", "-m", "sh", "-c", script, "sh"],
    environment: { USER: "someone", KUBERNETES_SERVICE_HOST: "", ...environment },
    ...options
  })
}

const denied = async (words: string, environment = {}) =>
  (await emqttd(words, { unprivileged: true, environment })).stderr

const foreign = `permission denied. ${data} belongs to user 321, and emqttd runs as user 0.`

describe("under systemd", onlyIf(mayMount), () => {
  beforeEach(() => {
    write("/run/systemd/system/.keep")
    write("/etc/systemd/system/emqttd.service")
  })

  it("init names the service, which can open all new files", async () => {
    fs.rmSync(inside(config))
    const { code, stderr, stdout } = await emqttd(
      `init --config ${config} --data /var/lib/new/data --workers 2 --user a --generate --hosts localhost`
    )
    assert.strictEqual(code, 0, stderr)
    assert.match(stdout, /\nStart the service with: sudo systemctl restart emqttd\n$/)
    for (const name of ["emqttd.toml", "emqttd-ca.crt"]) {
      const { gid, mode } = fs.statSync(inside(`/etc/emqttd/${name}`))
      assert.deepStrictEqual([gid, mode & 0o777], [service.gid, 0o640], name)
    }
    assert.strictEqual(fs.statSync(inside("/var/lib/new")).mode & 0o777, 0o755)
    const names = fs.readdirSync(inside("/var/lib/new"), { recursive: true, encoding: "utf8" })
    assert.isAbove(names.length, 3)
    assert.deepStrictEqual(names.filter((name) => fs.statSync(inside(`/var/lib/new/${name}`)).uid !== service.uid), [])
  })

  it("a broker with its own files is started by hand", async () => {
    const { stdout } = await emqttd("init --config own.toml --user a --generate --no-tls")
    assert.include(stdout, "\nStart the broker with: emqttd\n")
    assert.strictEqual(fs.statSync(inside("data")).uid, 0)
  })

  it("a missing sudo gets the command that helps", async () => {
    assert.include(await denied("ctl status"), `${foreign} Run it with sudo: sudo emqttd ctl ...\n`)
    assert.include(await denied("store stats"), `${foreign} Run it with sudo: sudo emqttd store ...\n`)
    assert.include(await denied("--port 0"), `${foreign} Start the service with: sudo systemctl restart emqttd\n`)
  })

  it("the service says how to share a file with it", async () => {
    fs.chownSync(inside(config), 5, 5)
    fs.chmodSync(inside(config), 0o600)
    assert.include(
      await denied("check", { USER: "emqttd" }),
      `sudo chgrp emqttd ${config} && sudo chmod g+rX ${config}\n`
    )
  })

  it("a stopped service is not to be started by hand", async () => {
    assert.match((await emqttd("ctl status")).stderr, /no node responds .* systemctl status emqttd\n$/)
    assert.match((await emqttd(`sub -h 127.0.0.1 -p ${await freePort()} -t a`)).stderr, /systemctl status emqttd\n$/)
  })
})

describe("in a container", onlyIf(mayMount), () => {
  beforeEach(() => write("/run/.containerenv"))

  it("a volume of another owner gets the command that helps", async () => {
    assert.include(await denied("--port 0"), `${foreign} Run on the host: sudo chown -R 0 VOLUME\n`)
    assert.include(await denied("--port 0", { KUBERNETES_SERVICE_HOST: "a" }), "securityContext.fsGroup")
  })

  it("so does a store of another owner", async () => {
    const { stdout } = await emqttd("init --user a --generate --no-tls")
    assert.include(stdout, "\nStart the broker's container with the same volume\n")
    fs.chownSync(inside(data), 0, 0)
    assert.match(await denied("--port 0"), /permission denied.* Run on the host: sudo chown -R 0 VOLUME\n$/)
  })
})
