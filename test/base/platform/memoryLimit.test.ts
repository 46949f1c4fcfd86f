import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { cpuLimit } from "../../../src/base/platform/cpuLimit.ts"
import { memoryLimit } from "../../../src/base/platform/memoryLimit.ts"

const GiB = 2 ** 30
const unlimitedV1 = 9_223_372_036_854_771_712

let root = ""
beforeEach(() => {
  root = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-cgroup-"))
})
afterEach(() => fs.rmSync(root, { recursive: true, force: true }))

const limitWith = (files: { readonly [file: string]: string }): number => {
  for (const [file, text] of Object.entries(files)) {
    fs.mkdirSync(path.dirname(path.join(root, file)), { recursive: true })
    fs.writeFileSync(path.join(root, file), text)
  }
  return memoryLimit(root, 16 * GiB)
}

describe("the CPU limit of the process", () => {
  it("is the smallest quota of its control groups in whole cores, and at least one", () => {
    const coresWith = (files: { readonly [file: string]: string }): number => {
      limitWith(files)
      return cpuLimit(root, 16)
    }
    assert.strictEqual(coresWith({ "proc/self/cgroup": "0::/a\n", "sys/fs/cgroup/a/cpu.max": "max 100000\n" }), 16)
    assert.strictEqual(coresWith({ "sys/fs/cgroup/cpu.max": "250000 100000\n" }), 2)
    assert.strictEqual(coresWith({ "sys/fs/cgroup/a/cpu.max": "50000 100000\n" }), 1)
    const first = { "proc/self/cgroup": "4:cpu,cpuacct:/b\n", "sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n" }
    assert.strictEqual(coresWith({ ...first, "sys/fs/cgroup/cpu/cpu.cfs_quota_us": "-1\n" }), 16)
    assert.strictEqual(coresWith({ "sys/fs/cgroup/cpu/cpu.cfs_quota_us": "400000\n" }), 4)
  })
})

describe("the memory limit of the process", () => {
  it("is the machine's memory without control groups, or if they set no limit", () => {
    assert.strictEqual(limitWith({}), 16 * GiB)
    const files = { "proc/self/cgroup": "0::/user.slice\n", "sys/fs/cgroup/user.slice/memory.max": "max\n" }
    assert.strictEqual(limitWith(files), 16 * GiB)
  })

  it("is MemoryMax= of the systemd unit", () => {
    const limit = limitWith({
      "proc/self/cgroup": "0::/system.slice/emqttd.service\n",
      "sys/fs/cgroup/system.slice/memory.max": "max\n",
      "sys/fs/cgroup/system.slice/emqttd.service/memory.max": `${GiB}\n`
    })
    assert.strictEqual(limit, GiB)
  })

  it("is the smallest limit of all parent groups", () => {
    const limit = limitWith({
      "proc/self/cgroup": "0::/mqtt.slice/mqtt-a.slice/emqttd.service\n",
      "sys/fs/cgroup/mqtt.slice/memory.max": `${GiB}\n`,
      "sys/fs/cgroup/mqtt.slice/mqtt-a.slice/memory.max": "max\n",
      "sys/fs/cgroup/mqtt.slice/mqtt-a.slice/emqttd.service/memory.max": `${2 * GiB}\n`
    })
    assert.strictEqual(limit, GiB)
  })

  it("is the unit's limit with control groups of version 1, also beside version 2", () => {
    const limit = limitWith({
      "proc/self/cgroup": "12:cpu,cpuacct:/x\n9:memory:/system.slice/emqttd.service\n0::/system.slice/emqttd.service\n",
      "sys/fs/cgroup/memory/memory.limit_in_bytes": `${unlimitedV1}\n`,
      "sys/fs/cgroup/memory/system.slice/emqttd.service/memory.limit_in_bytes": `${3 * GiB}\n`
    })
    assert.strictEqual(limit, 3 * GiB)
  })

  it("is the container's limit, whose group is the top of the visible tree", () => {
    const [v2, v1] = [
      { "proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": `${GiB}\n` },
      { "proc/self/cgroup": "4:memory:/docker/0a1b\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": `${2 * GiB}\n` }
    ]
    assert.strictEqual(limitWith(v1), 2 * GiB)
    assert.strictEqual(limitWith(v2), GiB)
  })
})
