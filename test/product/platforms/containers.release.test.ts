// The image under Podman, and the Compose file with Docker Compose on Podman's API.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import packageJson from "../../../package.json" with { type: "json" }
import { onlyIf } from "../../support/applicable.ts"
import { projectRoot } from "../../support/brokerCommand.ts"
import { eventually } from "../../support/eventually.ts"
import { condaProgram, untilSocket } from "../../support/serverProcess.ts"
import { canEmulate, causeAndCure, onKvm64InContainer } from "../packages/onProcessor.ts"
import { formerRelease } from "./support/cached.ts"
import { canEnclose, Enclosure, outcomeOf, outputOf } from "./support/Enclosure.ts"
import { login, losesNothing } from "./support/losesNothing.ts"
import { setUpNodeImage, setUpPodman } from "./support/setUpPodman.ts"

const composeText = fs.readFileSync(path.join(projectRoot, "packaging/compose/compose.yaml"), "utf8")
const image = /image: ([^:]+)/.exec(composeText)?.[1]

describe("the image", canEnclose, () => {
  let enclosure: Enclosure
  let environment: Record<string, string> = {}
  const run = (command: string) => outputOf(enclosure.spawn(command, environment))
  const attempt = (command: string) => outcomeOf(enclosure.spawn(command, environment))
  const put = (name: string, text: string) => fs.writeFileSync(path.join(enclosure.folder, name), text)
  /** Podman's timer for the health check needs systemd, so the test runs the check. */
  const healthy = (name: string) =>
    eventually(`${name} is healthy`, async () => (await attempt(`podman healthcheck run ${name}`)).status === 0)
  const killed = async (name: string) => {
    const inspect = (field: string) => run(`podman inspect --format '{{.${field}}}' ${name}`)
    await run(`kill -KILL ${await inspect("State.Pid")}`)
    await eventually("the restart policy acts", async () => await inspect("RestartCount") === "1")
    await healthy(name)
  }

  /** Returns the volumes that put the broker on a processor without SSE4.2. */
  const kvm64Volumes = () => {
    const script = path.join(enclosure.folder, "kvm64")
    fs.writeFileSync(script, onKvm64InContainer("/real"), { mode: 0o755 })
    return ["/usr:/host:ro", `${projectRoot}/dist/emqttd:/real:ro`, `${script}:/usr/bin/emqttd:ro`]
  }

  beforeAll(async () => {
    const former = await formerRelease()
    enclosure = await Enclosure.open()
    environment = await setUpPodman(enclosure)
    for (const [tag, checkout] of [["former", former], ["next", projectRoot]]) {
      await run(`cd '${checkout}'
        podman build --pull-never --network=none --format docker -f packaging/Dockerfile -t ${image}:${tag} .`)
    }
  }, 1_800_000)
  afterAll(() => enclosure?.close())

  describe("under Podman", () => {
    const start = async (tag: string) => {
      await run(`podman run -d --name broker --restart unless-stopped --stop-timeout 20 -p 1883:1883 \
        --read-only --cap-drop ALL --security-opt no-new-privileges -v data:/var/lib/emqttd ${image}:${tag}`)
      await healthy("broker")
    }
    const init = (tag: string) =>
      run(`echo ${login.password} |
        podman run -i --rm -v data:/var/lib/emqttd ${image}:${tag} init --user ${login.username} --hosts localhost`)
    const stop = async () => {
      await run("podman stop broker")
      assert.strictEqual(await run("podman inspect --format '{{.State.ExitCode}}' broker"), "0")
      await run("podman rm broker")
    }

    it("is set up with init, and comes back after a kill under load", async () => {
      await init("next")
      await start("next")
      assert.match(await run("podman exec broker emqttd ctl status"), /process 1\b/)
      await losesNothing(enclosure, () => killed("broker"))
      await stop()
      await run("podman volume rm data")
    })

    it("reads a mounted conf.d, and has the reference of all settings", async () => {
      put("mine.toml", "[session]\nmax_inflight = 17\n")
      const mount = `-v "$PWD/mine.toml:/etc/emqttd/conf.d/mine.toml:ro"`
      assert.match(await run(`podman run --rm ${mount} ${image}:next config dump`), /^max_inflight = 17\b/m)
      await run(`podman run --rm ${image}:next check --config /usr/share/doc/emqttd/emqttd.toml`)
    })

    it("names the command that helps with a volume of another owner", async () => {
      await run("mkdir -m 755 foreign")
      const start = `podman run --rm -v "$PWD/foreign:/var/lib/emqttd" ${image}:next`
      assert.include((await attempt(start)).output, "sudo chown -R 1000")
    })

    it("names the cause and the cure on a processor without SSE4.2", canEmulate, async () => {
      const { output, status } = await attempt(`podman run --rm -v ${kvm64Volumes().join(" -v ")} ${image}:next`)
      assert.match(output, causeAndCure)
      assert.strictEqual(status, 69)
    })

    it("passes on a variable with a hyphen in its name", async () => {
      const variable = "-e EMQTTD_LISTENERS__MY-TCP__PORT=1999"
      assert.include(await run(`podman run --rm ${variable} ${image}:next config dump`), "1999")
    })

    it("ends when its watchdog finds a hang", async () => {
      put("spin.js", `export default { api: 1, name: "spin", topics: ["spin"], hooks: { onMessage() { for (;;); } } }`)
      await run(`podman run -d --name hanging -v "$PWD/spin.js:/plugins/spin.js:ro" ${image}:next \
        --set node.watchdog=10s --set plugins.directory=/plugins --set plugin_settings.spin.in_process=true`)
      await healthy("hanging")
      await attempt("podman exec hanging emqttd pub -h 127.0.0.1 -t spin -m x")
      assert.strictEqual(await run("podman wait hanging"), "137")
      assert.include(await run("podman logs hanging; podman rm --volumes hanging"), "actor=")
    })

    it("upgrades the last release under load", async () => {
      await init("former")
      await start("former")
      await losesNothing(enclosure, () => stop().then(() => start("next")))
      assert.strictEqual(await run("podman exec broker emqttd --version"), `emqttd ${packageJson.version}`)
      await stop()
      await run("podman volume rm data")
    })
  })

  describe("with the Compose file", () => {
    const name = "plant-emqttd-1"
    const program = condaProgram("compose", "docker-compose")
    const compose = (args: string) => run(`'${program}' --project-name plant ${args}`)
    const up = async (tag: string) => {
      put(
        ".env",
        `IMAGE_TAG=${tag}\nMQTT_USER=${login.username}\nMQTT_PASSWORD=${login.password}\nDASHBOARD_PASSWORD=another-one\n` +
          `CHECKOUT=${projectRoot}\n`
      )
      await compose("up -d")
      await healthy(name)
    }

    beforeAll(async () => {
      put("compose.yaml", composeText)
      put("compose.override.yaml", "services:\n  emqttd:\n    ulimits: { nofile: 4096, nproc: 4096 }\n")
      const api = enclosure.spawn(`podman system service --time 0 "$DOCKER_HOST"`, environment)
      await untilSocket(api, path.join(enclosure.folder, "api.sock"))
    })

    it("sets up a new volume, and comes back after a kill under load", async () => {
      await up("next")
      await losesNothing(enclosure, () => killed(name))
      await compose("down --volumes")
    })

    const building = { ...onlyIf(composeText.includes("build:")), timeout: 1_800_000 }
    it("builds a missing image from the checkout", building, async () => {
      await setUpNodeImage(enclosure, environment)
      await up("missing")
      assert.strictEqual(await compose("exec -T emqttd emqttd --version"), `emqttd ${packageJson.version}`)
      await compose("down --volumes")
    })

    it("names the cause and the cure on a processor without SSE4.2", canEmulate, async () => {
      const command = `IMAGE_TAG=next MQTT_PASSWORD=one DASHBOARD_PASSWORD=another-one \
        '${program}' --project-name plant run --rm -T -v ${kvm64Volumes().join(" -v ")} emqttd`
      assert.match((await attempt(command)).output, causeAndCure)
      await compose("down --volumes")
    })

    it("upgrades the last release under load, and keeps its data over down and up", async () => {
      await up("former")
      await losesNothing(enclosure, () => up("next"))
      assert.strictEqual(await compose("exec -T emqttd emqttd --version"), `emqttd ${packageJson.version}`)
      await losesNothing(enclosure, () => compose("down").then(() => up("next")))
    })

    it("leaves no container and no volume after down --volumes", async () => {
      await compose("down --volumes")
      assert.strictEqual(await run("podman ps --all --quiet; podman volume ls --quiet"), "")
    })
  })
})
