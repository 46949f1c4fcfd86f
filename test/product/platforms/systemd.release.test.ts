// The .deb and the .rpm in a Debian that systemd-nspawn boots. systemd, the unit's sandbox and the journal are real.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { spawn } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"
import packageJson from "../../../package.json" with { type: "json" }
import { writeDeb, writeRpm } from "../../../scripts/release/packages.ts"
import { type PackagedFile, packageTree } from "../../../scripts/release/packageTree.ts"
import { papers } from "../../../scripts/release/papers.ts"
import { brokerBinary, projectRoot } from "../../support/brokerCommand.ts"
import { eventually } from "../../support/eventually.ts"
import { canEmulate, causeAndCure, onKvm64InContainer } from "../packages/onProcessor.ts"
import { debianRoot, formerRelease } from "./support/cached.ts"
import { canEnclose, Enclosure, outcomeOf, outputOf } from "./support/Enclosure.ts"
import { login, losesNothing } from "./support/losesNothing.ts"

const executable = brokerBinary ?? path.join(projectRoot, "dist/emqttd")
const settings = "/etc/emqttd/emqttd.toml"
const dropIns = "/etc/systemd/system/emqttd.service.d"
const shortSettings = fs.readFileSync(path.join(projectRoot, "packaging/emqttd.toml"), "utf8").trim()

const formats = [
  {
    format: "deb",
    write: writeDeb,
    install: "apt-get install -y",
    reinstall: "apt-get install -y --reinstall",
    remove: "apt-get remove -y emqttd"
  },
  {
    format: "rpm",
    write: writeRpm,
    install: "rpm -U --nodeps",
    reinstall: "rpm -U --nodeps --replacepkgs",
    remove: "rpm -e emqttd"
  }
] as const

describe.each(formats)("the .$format under systemd", canEnclose, ({ format, install, reinstall, remove, write }) => {
  const [former, next] = [`/former/*.${format}`, `/next/*.${format}`]
  let enclosure: Enclosure
  let files: ReadonlyArray<PackagedFile> = []
  /** Commands get no terminal and no input, as in an unattended upgrade. */
  const inside = (command: string) =>
    enclosure.spawn(`nsenter --all --target "$(pgrep --oldest --exact systemd)" sh -ec "$COMMAND"`, {
      COMMAND: command
    })
  const run = (command: string) => outputOf(inside(command))
  const attempt = (command: string) => outcomeOf(inside(command))
  const property = (name: string) => run(`systemctl show --value --property ${name} emqttd`)
  const runningVersion = () => run(`/proc/$(systemctl show --value --property MainPID emqttd)/exe --version`)
  const inJournal = (priority: string, text: string) =>
    eventually(
      `the journal has "${text}" with the priority ${priority}`,
      async () => (await run(`journalctl --identifier emqttd --priority ${priority}..${priority}`)).includes(text)
    )
  /** The command gets the main process as $pid. */
  const replacedAfter = async (command: string) => {
    const pid = await property("MainPID")
    await run(`pid=${pid}; ${command}`)
    await run(`while [ -e /proc/${pid} ]; do sleep 0.2; done; until systemctl is-active emqttd; do sleep 0.2; done`)
  }

  beforeAll(async () => {
    const [root, release] = [await debianRoot(), await formerRelease()]
    enclosure = await Enclosure.open()
    await outputOf(enclosure.spawn("mkdir next kvm64 upper work root"))
    files = packageTree(executable, await papers())
    const architecture = process.arch === "arm64" ? "arm64" : "x64"
    write(files, packageJson.version, architecture, path.join(enclosure.folder, "next"), 0)
    await outputOf(enclosure.spawn(`mount -t overlay -o 'lowerdir=${root},upperdir=upper,workdir=work' overlay root`))
    const machine = enclosure.spawn(
      `systemd-nspawn --boot --directory root --machine test --register=no --keep-unit --link-journal=no \
        --console=passive --resolv-conf=off --bind-ro '${release}:/former' --bind-ro "$PWD/next:/next" \
        --bind-ro /usr:/host --bind-ro "$PWD/kvm64:/kvm64"`
    )
    await Promise.race([
      outputOf(machine),
      eventually("systemd has booted", async () => (await attempt("systemctl is-system-running")).status === 0)
    ])
  }, 1_800_000)
  afterAll(() => enclosure?.close())

  if (format === "deb") {
    it("has no error that lintian finds", async () => {
      // A release compresses the package.
      const uncompressed = "uses-no-compression-for-control-tarball,uses-no-compression-for-data-tarball"
      const command = `lintian --fail-on error --suppress-tags ${uncompressed} next/*.deb`
      await outputOf(spawn("sh", ["-c", command], { cwd: enclosure.folder }))
    })
  }

  it("names the cause and the cure on a processor without SSE4.2, and does not restart", canEmulate, async () => {
    const tree = files.map((file) =>
      file.target === "/usr/bin/emqttd" ? { ...file, content: onKvm64InContainer("/kvm64/real") } : file
    )
    write(tree, packageJson.version, "x64", path.join(enclosure.folder, "kvm64"), 0)
    fs.copyFileSync(executable, path.join(enclosure.folder, "kvm64/real"))
    assert.match(await run(`${install} /kvm64/*.${format}`), causeAndCure)
    assert.notStrictEqual((await attempt("systemctl start emqttd")).status, 0)
    await inJournal("err", "lacks SSE4.2")
    assert.deepStrictEqual([await property("SubState"), await property("NRestarts")], ["failed", "0"])
    await run(`${remove}; dpkg -P emqttd; rm -rf /var/lib/emqttd`)
  })

  it("installs a short settings file and an empty conf.d, and runs in its sandbox", async () => {
    await run(`${install} ${next}; systemctl start emqttd; emqttd ctl status`)
    assert.strictEqual(await run(`cat ${settings}; ls -A /etc/emqttd/conf.d`), shortSettings)
    assert.match(await run(`cat /proc/${await property("MainPID")}/status`), /^CapEff:\t0+400$[^]*^Seccomp:\t2$/m)
  })

  it("gives hints that fit the service, and lets its user work in /root", async () => {
    await run(`echo "127.0.0.1 $(uname -n)" >>/etc/hosts`) // sudo warns without it
    assert.strictEqual(await run("cd /root; sudo -u emqttd emqttd check"), `ok: ${settings}`)
    assert.include((await attempt("sudo -u nobody emqttd ctl status")).output, "sudo emqttd ctl")
    const init = await run(`systemctl stop emqttd; echo ${login.password} | emqttd init --user ann --no-tls`)
    assert.include(init, "sudo systemctl restart emqttd")
    await run(`${remove}; dpkg -P emqttd; rm -rf /var/lib/emqttd`)
  })

  it("has the short settings file after an upgrade if nobody has edited it", async () => {
    await run(`${install} ${former}; ${install} ${next}`)
    assert.strictEqual(await run(`cat ${settings}`), shortSettings)
    await run(`${remove}; dpkg -P emqttd; rm -rf /var/lib/emqttd`)
  })

  it("leaves the last release running if the new executable refuses the settings", async () => {
    await run(`${install} ${former}; systemctl start emqttd; cp ${settings} /root/good; echo 'wrong = 1' >>${settings}`)
    const pid = await property("MainPID")
    assert.match(await run(`${install} ${next}`), /the old version keeps running:\s+.*emqttd\.toml:\d+.*wrong/)
    assert.strictEqual(await property("MainPID"), pid)
    await inJournal("err", "the old version keeps running")
    await run(`cp /root/good ${settings}; systemctl restart emqttd`)
    assert.strictEqual(await runningVersion(), `emqttd ${packageJson.version}`)
    await run(`${remove}; dpkg -P emqttd; rm -rf /var/lib/emqttd`)
  })

  it("upgrades the last release under load, asks nothing, and keeps an edited settings file", async () => {
    await run(`${install} ${former}; systemctl stop emqttd
      echo ${login.password} | emqttd init --user ${login.username} --hosts localhost
      printf '[access]\\nanonymous = "nowhere"\\n[session]\\nmax_inflight = 17\\n' >>${settings}; systemctl start emqttd`)
    const edited = await run(`cat ${settings}`)
    await losesNothing(enclosure, () => run(`${install} ${next}`))
    assert.strictEqual(await runningVersion(), `emqttd ${packageJson.version}`)
    assert.strictEqual(await run(`cat ${settings}`), edited)
    assert.match(await run("emqttd config dump"), /^max_inflight = 17\b/m)
  })

  it("checks the settings of an upgrade with the environment, arguments and mounts of the service", async () => {
    const dropIn = [
      "[Service]",
      "Environment=EMQTTD_SESSION__MAX_INFLIGHT=17",
      "BindReadOnlyPaths=/etc/emqttd:/opt/emqttd",
      "ExecStart=",
      "ExecStart=/usr/bin/emqttd start --config /opt/emqttd/emqttd.toml"
    ]
    await run(`cp ${settings} /root/good; mkdir -p ${dropIns}; echo '${dropIn.join("\n")}' >${dropIns}/test.conf
      systemctl daemon-reload; systemctl restart emqttd; sed -i 's/^max_inflight = 17/max_inflight = -1/' ${settings}`)
    const pid = await property("MainPID")
    assert.notInclude(await run(`${reinstall} ${next}`), "keeps running")
    assert.notStrictEqual(await property("MainPID"), pid)
    await run(`cp /root/good ${settings}; rm ${dropIns}/test.conf; systemctl daemon-reload; systemctl restart emqttd`)
  })

  it("comes back after a kill under load", () => losesNothing(enclosure, () => replacedAfter("kill -KILL $pid")))

  it("fails a reload with wrong settings, and logs a failed start as an error", async () => {
    const pid = await property("MainPID")
    await run("echo 'mistyped = 1' >/etc/emqttd/conf.d/wrong.toml")
    assert.notStrictEqual((await attempt("systemctl reload emqttd")).status, 0)
    assert.strictEqual(await property("MainPID"), pid)
    await run("mv /etc/emqttd/conf.d/wrong.toml /etc/emqttd/conf.d/start.toml")
    assert.notStrictEqual((await attempt("systemctl restart emqttd")).status, 0)
    await inJournal("err", "start.toml:1")
    await run("rm /etc/emqttd/conf.d/start.toml; systemctl start emqttd; systemctl reload emqttd")
    await inJournal("info", "is ready")
  })

  it("names the actor that hangs before systemd's watchdog acts, which replaces a frozen process", async () => {
    await run(`mkdir -p /etc/emqttd/plugins; cd /etc/emqttd
      echo 'export default { api: 1, name: "spin", topics: ["spin"], hooks: { onMessage() { for (;;); } } }' >plugins/spin.js
      printf '[plugins]\ndirectory = "/etc/emqttd/plugins"\n[plugin_settings.spin]\nin_process = true\n' >conf.d/spin.toml
      printf '[Service]\nWatchdogSec=20\n' >${dropIns}/test.conf
      systemctl daemon-reload; systemctl restart emqttd`)
    const spin = `emqttd pub -h 127.0.0.1 -u ${login.username} -P ${login.password} -t spin -m x`
    await losesNothing(enclosure, () => replacedAfter(spin))
    await inJournal("crit", "actor=")
    assert.notInclude(await run("journalctl --unit emqttd"), "Watchdog timeout")
    await losesNothing(enclosure, () => replacedAfter("kill -STOP $pid"))
    assert.include(await run("journalctl --unit emqttd"), "Watchdog timeout")
    await run(`rm -r /etc/emqttd/plugins /etc/emqttd/conf.d/spin.toml ${dropIns}`)
  })

  it("keeps settings and data when it is removed", async () => {
    await losesNothing(enclosure, async () => {
      await run(remove)
      assert.notStrictEqual((await attempt("pgrep --exact emqttd")).status, 0)
      await run(`cmp /root/good ${settings}${format === "rpm" ? ".rpmsave" : ""}`)
      await run(`${install} ${next}; systemctl start emqttd`)
    })
  })

  if (format === "deb") {
    it("purges all that the broker has made, and nothing else", async () => {
      await run(`emqttd ctl cluster invite;
      printf '[backup]\\ndirectory = "nightly"\\n' >/etc/emqttd/conf.d/mine.toml; systemctl restart emqttd
      cd /var/lib/emqttd; until ls nightly/*.sqlite; do sleep 0.2; done
      grep -rq 'PRIVATE KEY' files; test -s membership/secret
      touch store.sqlite.mine files/users.txt`)
      await run("apt-get purge -y emqttd")
      assert.sameMembers((await run("find /var/lib/emqttd /etc/emqttd ! -type d")).split("\n"), [
        "/etc/emqttd/conf.d/mine.toml",
        "/var/lib/emqttd/files/users.txt",
        "/var/lib/emqttd/store.sqlite.mine"
      ])
    })
  }
})
