// The .deb and the .rpm of the compiled broker: what is in them, an installation in a root of its own, and the unit's command line.
import { afterAll, assert, beforeAll, beforeEach, describe, it } from "@effect/vitest"
import { spawn, spawnSync } from "node:child_process"
import { createHash, randomUUID } from "node:crypto"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import {
  dropInsPath,
  operatorsPaths,
  type PackagedFile,
  packageTree,
  rulesPath,
  settingsPath
} from "../../../scripts/release/packageTree.ts"
import { packageVersion, writeDeb, writeRpm } from "../../../scripts/release/packages.ts"
import { papers } from "../../../scripts/release/papers.ts"
import { brokerBinary, projectRoot } from "../../support/brokerCommand.ts"
import { releaseOnly } from "../../support/releaseCheck.ts"

const has = (program: string): boolean => spawnSync(program, ["--version"]).status === 0
const unit = fs.readFileSync(path.join(projectRoot, "packaging/emqttd.service"), "utf8")

const run = (command: string, ...args: ReadonlyArray<string>) => {
  const { status, stderr, stdout } = spawnSync(command, args, { encoding: "utf8" })
  assert.strictEqual(status, 0, `${command} ${args.join(" ")}\n${stdout}${stderr}`)
  return stdout
}

let folder = ""
/** What the packages contain. Making it takes seconds, so all tests share it. */
let files: ReadonlyArray<PackagedFile> = []
beforeAll(async () => {
  folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-packages-"))
  if (brokerBinary !== undefined) files = packageTree(brokerBinary, await papers())
})
afterAll(() => fs.rmSync(folder, { recursive: true, force: true }))

/** A package for tests that do not start the broker: its executable has 130 MB. */
const withoutBroker = (): ReadonlyArray<PackagedFile> =>
  files.map((file) => file.target === "/usr/bin/emqttd" ? { ...file, content: "#!/bin/sh\n" } : file)

describe("the .deb", () => {
  let deb = ""
  let root = ""
  beforeAll(() => {
    if (brokerBinary === undefined || !has("dpkg-deb")) return
    deb = writeDeb(files, "1.2.3-rc.1", "x64", folder, 0)
    root = path.join(folder, "root")
    fs.mkdirSync(path.join(root, "var/lib/dpkg"), { recursive: true })
    for (const file of ["status", "available"]) fs.writeFileSync(path.join(root, "var/lib/dpkg", file), "")
  })
  beforeEach((context) => {
    context.skip(brokerBinary === undefined, "EMQTTD_BINARY is not set: make test-binary")
    context.skip(!has("dpkg-deb"), "dpkg-deb not found")
  })

  // Maintainer scripts see DPKG_ROOT and leave this machine's users and services alone.
  const dpkg = (...args: ReadonlyArray<string>) =>
    run(
      "dpkg",
      `--root=${root}`,
      "--force-script-chrootless,not-root,depends,bad-path,unsafe-io",
      "--log=/dev/null",
      ...args
    )
  const settingsFile = () => path.join(root, settingsPath)

  it("names itself, and has only the access rules as a conffile", () => {
    assert.match(path.basename(deb), /^emqttd_1\.2\.3~rc\.1_amd64\.deb$/)
    assert.strictEqual(run("dpkg-deb", "-f", deb, "Package", "Version"), "Package: emqttd\nVersion: 1:1.2.3~rc.1\n")
    run("dpkg", "--compare-versions", "1:1.2.3~rc.1", "gt", "2.3.11")
    assert.strictEqual(run("dpkg-deb", "-I", deb, "conffiles"), "/etc/emqttd/acl.config\n")
    for (const line of run("dpkg-deb", "-c", deb).trimEnd().split("\n")) {
      assert.match(line, /^(?:drwxr-xr-x|-rwxr-xr-x|-rw-r--r--) root\/root /)
    }
  })

  it("installs, and the unit's command line starts it and serves; what the operator wrote outlives removal, not purge", async () => {
    dpkg("-i", deb)
    assert.include(fs.readFileSync(path.join(root, rulesPath), "utf8"), "{allow, all}.")
    assert.match(fs.readFileSync(settingsFile(), "utf8"), /^data_dir = "\/var\/lib\/emqttd"$/m)
    const [program = "", ...args] = /^ExecStart=.*\\\n +exec (.*)'$/m.exec(unit)?.[1]?.split(" ") ?? []
    assert.deepStrictEqual([program, args], ["/usr/bin/emqttd", ["--config", settingsPath]])
    const child = spawn(path.join(root, program), ["--config", settingsFile()], {
      cwd: folder,
      stdio: ["ignore", "ignore", "pipe"],
      env: {
        EMQTTD_NODE__DATA_DIR: path.join(root, "var/lib/emqttd"),
        EMQTTD_CLUSTER__LISTEN: `unix:${folder}/cluster.sock`,
        EMQTTD_HTTP__PORT: "0",
        EMQTTD_LISTENERS__TCP__PORT: "0",
        EMQTTD_LISTENERS__TCP__ADDRESS: "127.0.0.1",
        EMQTTD_LISTENERS__WS__PORT: "0",
        EMQTTD_LISTENERS__WS__ADDRESS: "127.0.0.1"
      }
    })
    const closed = new Promise((resolve) => child.once("close", resolve))
    let text = ""
    await new Promise<void>((resolve) => {
      child.once("close", () => resolve())
      child.stderr.on("data", (chunk: Buffer) => {
        text += chunk.toString()
        if (text.includes("is ready")) resolve()
      })
    })
    child.kill("SIGTERM")
    assert.strictEqual(await closed, 0, text)
    assert.include(text, `settings: ${settingsFile()}`)
    assert.include(text, "is ready")

    fs.appendFileSync(settingsFile(), "# mine\n")
    dpkg("-r", "emqttd")
    assert.isFalse(fs.existsSync(path.join(root, "usr/bin/emqttd")))
    assert.match(fs.readFileSync(settingsFile(), "utf8"), /# mine\n$/)
    assert.includeMembers(fs.readdirSync(path.join(root, "var/lib/emqttd")), ["store.sqlite", "cluster-epoch"])
    dpkg("-P", "emqttd")
    assert.isFalse(fs.existsSync(settingsFile()))
    assert.isFalse(fs.existsSync(path.join(root, "var/lib/emqttd")))
  })

  it.each([["keeps", "# mine\n"], ["replaces", ""]])("%s the conffile of 0.3.0, and asks nothing", (_, edit) => {
    const staging = fs.mkdtempSync(path.join(folder, "former-"))
    fs.mkdirSync(path.join(staging, "DEBIAN"), { mode: 0o755 })
    fs.mkdirSync(path.join(staging, "etc/emqttd"), { recursive: true })
    fs.writeFileSync(path.join(staging, settingsPath), "# all settings\n")
    fs.writeFileSync(path.join(staging, "DEBIAN/conffiles"), `${settingsPath}\n`)
    fs.writeFileSync(
      path.join(staging, "DEBIAN/control"),
      "Package: emqttd\nVersion: 1:0.3.0\nArchitecture: all\nMaintainer: Somebody <a@b.invalid>\nDescription: former\n"
    )
    run("dpkg-deb", "--root-owner-group", "--build", staging, `${staging}.deb`)
    dpkg("-i", `${staging}.deb`)
    fs.appendFileSync(settingsFile(), edit)
    dpkg("-i", writeDeb(withoutBroker(), "1.2.3", "x64", staging, 1))
    const short = fs.readFileSync(path.join(projectRoot, "packaging/emqttd.toml"), "utf8")
    assert.strictEqual(fs.readFileSync(settingsFile(), "utf8"), edit === "" ? short : `# all settings\n${edit}`)
    dpkg("-P", "emqttd")
    assert.isFalse(fs.existsSync(path.join(root, "etc/emqttd")))
  })

  /** So a new file in the data directory is not forgotten. */
  const namedInSource = () => {
    const names = run("grep", "-rhoP", 'join\\([\\w.]*dataDir\\w*, "\\K[^"]+', path.join(projectRoot, "src")).split(
      "\n"
    )
    assert.include(names, "token-keys.json")
    return names.filter((name) => name !== "")
  }

  it("purges keys, secrets and backups in the data directory, but no other file, and follows no link", () => {
    const data = path.join(root, "var/lib/emqttd")
    const made = [
      "files/emqttd-authority-0123456789ab.pem",
      `files/.${randomUUID()}.pem`,
      "membership/secret",
      "replicas/b@plant-0a1b2c3d/store.sqlite",
      "replicas-set-aside/b@plant-0a1b2c3d/replica.json",
      "adopted-2030-01-01T00-00-00.000Z/store.sqlite",
      "store.sqlite.adopted",
      "store.sqlite.before-upgrade",
      "store.sqlite.moved-wal",
      ...namedInSource(),
      "nightly/a.sqlite",
      "nightly/a.sqlite.unfinished-wal",
      "worker-2/store.sqlite",
      "worker-3/store.sqlite-wal"
    ]
    const caOfBridge = "../../../etc/emqttd/emqttd-ca.crt"
    const others = ["files/users.pem", "store.sqlite.mine", "worker-2/sink.csv", "../outside/b.sqlite", caOfBridge]
    dpkg("-i", writeDeb(withoutBroker(), "1.2.3", "x64", folder, 1))
    for (const file of [...made, ...others]) {
      fs.mkdirSync(path.dirname(path.join(data, file)), { recursive: true })
      fs.writeFileSync(path.join(data, file), file)
    }
    fs.symlinkSync("../outside", path.join(data, "link"))
    const backups = ["nightly/a.sqlite", "link/b.sqlite", "../outside/b.sqlite"]
      .map((file) => ({ file: `/var/lib/emqttd/${file}`, at: 0 }))
    fs.writeFileSync(path.join(data, "backups.json"), JSON.stringify({ backups }))
    assert.match(dpkg("-P", "emqttd"), /these files stay in \/var\/lib\/emqttd:.* store\.sqlite\.mine/)
    assert.deepStrictEqual([...made, ...others].filter((file) => fs.existsSync(path.join(data, file))), others)
    assert.isFalse(fs.existsSync(path.join(data, "worker-3")))
    for (const left of [path.join(root, "etc/emqttd"), data]) fs.rmSync(left, { recursive: true })
  })

  it("replaces the earlier broker of the same name, names its files, and leaves its data when it is purged", () => {
    const staging = path.join(folder, "earlier")
    const put = (file: string, text: string) => {
      fs.mkdirSync(path.dirname(path.join(staging, file)), { recursive: true })
      fs.writeFileSync(path.join(staging, file), text)
    }
    put(
      "DEBIAN/control",
      "Package: emqttd\nVersion: 2.3.11\nArchitecture: all\nMaintainer: Somebody <a@b.invalid>\nDescription: earlier\n"
    )
    put("DEBIAN/conffiles", "/etc/emqttd/emq.conf\n")
    put("etc/emqttd/emq.conf", "node.name = emq@127.0.0.1\n")
    run("dpkg-deb", "--root-owner-group", "--build", staging, path.join(folder, "earlier.deb"))
    dpkg("-i", path.join(folder, "earlier.deb"))
    const theirs = path.join(root, "var/lib/emqttd/mnesia/schema.DAT")
    fs.mkdirSync(path.dirname(theirs), { recursive: true })
    fs.writeFileSync(theirs, "")
    fs.mkdirSync(path.join(folder, "later"))
    const later = writeDeb(withoutBroker(), "1.2.3-rc.1", "x64", path.join(folder, "later"), 1)
    const told = dpkg("-i", later)
    assert.include(
      told,
      "does not read these files of the earlier broker: /etc/emqttd/emq.conf /var/lib/emqttd/mnesia\n"
    )
    assert.notInclude(dpkg("-i", later), "not read any more")
    fs.writeFileSync(path.join(root, "var/lib/emqttd/store.sqlite"), "")
    dpkg("-P", "emqttd")
    assert.isTrue(fs.existsSync(theirs))
    assert.isFalse(fs.existsSync(path.join(root, "var/lib/emqttd/store.sqlite")))
  })
})

describe("the .rpm", releaseOnly, () => {
  it("has the same files, the operator's one as such, and an executable that runs", (context) => {
    context.skip(brokerBinary === undefined, "EMQTTD_BINARY is not set: make test-binary")
    context.skip(!has("rpmbuild"), "rpmbuild not found")
    const rpm = writeRpm(files, "1.2.3-rc.1", "x64", folder, 0)
    assert.match(path.basename(rpm), /^emqttd-1\.2\.3~rc\.1-1\.x86_64\.rpm$/)
    assert.strictEqual(
      run("rpm", "-qp", "--qf", "%{NAME} %{EPOCH}:%{VERSION} %{ARCH}", rpm),
      "emqttd 1:1.2.3~rc.1 x86_64"
    )
    assert.strictEqual(run("rpm", "-qpc", rpm), operatorsPaths.map((target) => `${target}\n`).join(""))
    assert.deepStrictEqual(
      run("rpm", "-qpl", rpm).trimEnd().split("\n").toSorted(),
      [dropInsPath, ...files.map(({ target }) => target)].toSorted()
    )
    context.skip(
      spawnSync("sh", ["-c", "command -v rpm2cpio && command -v cpio"]).status !== 0,
      "rpm2cpio or cpio not found"
    )
    const unpacked = path.join(folder, "rpm")
    fs.mkdirSync(unpacked)
    run("sh", "-c", `cd '${unpacked}' && rpm2cpio '${rpm}' | cpio -idm --quiet`)
    assert.match(run(path.join(unpacked, "usr/bin/emqttd"), "--version"), /^emqttd \d/)
  })
})

describe("the unit", () => {
  it("is what systemd-analyze verifies", (context) => {
    context.skip(!has("systemd-analyze"), "systemd-analyze not found")
    const file = path.join(folder, "emqttd.service")
    fs.writeFileSync(file, unit.replaceAll(/^(?:User|Group)=.*\n/gm, ""))
    const { status, stderr } = spawnSync("systemd-analyze", ["verify", "--man=no", file], { encoding: "utf8" })
    assert.strictEqual(status, 0, stderr)
    assert.strictEqual(stderr.split("\n").filter((line) => line.includes("emqttd.service")).join("\n"), "")
  })

  it("tells systemd of start and life, is hardened, and lets the runtime compile", () => {
    for (
      const line of [
        "Type=notify",
        "NotifyAccess=main",
        "WatchdogSec=120",
        "LimitNOFILE=1048576",
        "StateDirectory=emqttd",
        "ProtectSystem=strict",
        "NoNewPrivileges=yes",
        "AmbientCapabilities=CAP_NET_BIND_SERVICE",
        "CapabilityBoundingSet=CAP_NET_BIND_SERVICE"
      ]
    ) assert.include(unit.split("\n"), line)
    assert.notMatch(unit, /^MemoryDenyWriteExecute/m)
  })

  // After a change of acl.config, dpkg would stop the upgrade of each operator who has edited it. rpm would add .rpmnew.
  it("the files for /etc never change", () => {
    const hash = createHash("sha256")
    for (const file of ["packaging/emqttd.toml", "etc/acl.config"]) {
      hash.update(fs.readFileSync(path.join(projectRoot, file)))
    }
    assert.strictEqual(hash.digest("hex").slice(0, 16), "e465c91fe28d9377")
  })

  it("a prerelease sorts before its release", () => {
    assert.strictEqual(packageVersion("1.0.0-rc.1"), "1.0.0~rc.1")
  })

  it("maintainer scripts are clean to shellcheck", (context) => {
    context.skip(!has("shellcheck"), "shellcheck not found")
    const scripts = fs.readdirSync(path.join(projectRoot, "packaging/debian")).map((name) =>
      path.join(projectRoot, "packaging/debian", name)
    )
    scripts.push(...["check-upgrade", "check-processor"].map((name) => path.join(projectRoot, "packaging", name)))
    assert.strictEqual(spawnSync("shellcheck", scripts, { encoding: "utf8" }).stdout, "")
  })
})
