// The page of benchmarks: which runs count, and that a written section leaves the text around it alone.
import { assert, describe, it } from "@effect/vitest"
import { hardware } from "../../../scripts/bench/machine.ts"
import { originOn } from "../../../scripts/bench/origin.ts"
import { chart, type Frame, pageSection, terminalReport } from "../../../scripts/bench/report.ts"
import { scenarioNamed } from "../../../scripts/bench/scenarios.ts"
import { summary, summaryTarget } from "../../../scripts/bench/summary.ts"
import { readSection, withSection } from "../../../scripts/bench/writtenSection.ts"

const run = (scenario: string, broker: string, messages: number, more = {}) => ({
  scenario,
  broker,
  run: 1,
  result: { msgs_per_broker_cpu_s: messages, ...more }
})

const frameOf = (rows: Frame["rows"]): Frame => ({
  brokers: [{ id: "mosquitto", title: "Mosquitto" }, { id: "emqttd", title: "emqttd" }],
  scenarios: [scenarioNamed("qos0"), scenarioNamed("fanin")],
  rows,
  setup: ""
})

describe("the report of make bench", () => {
  it("compares the brokers in one row", () => {
    const page = pageSection(frameOf([run("qos0", "mosquitto", 100_000), run("qos0", "emqttd", 1_250_000)]))
    assert.include(page, "| messages per CPU second | 100,000 | 1,250,000 | 12.50 × |")
  })

  it("compares with the best other broker, and a ratio below 1 is a loss for times too", () => {
    const brokers = ["mosquitto", "emqttd", "flashmq"]
    const page = pageSection({
      brokers: brokers.map((id) => ({ id, title: id })),
      scenarios: [scenarioNamed("qos0"), scenarioNamed("storm")],
      rows: brokers.flatMap((id, at) => [run("qos0", id, 100 << at), run("storm", id, 0, { served_ms: 100 << at })]),
      setup: ""
    })
    assert.include(page, "| 100 | 200 | 400 | 0.50 × |")
    assert.include(page, "| 100 ms | 200 ms | 400 ms | 0.50 × |")
  })

  it("quotes no run that lost messages, and names it in the terminal", () => {
    const frame = frameOf([run("qos0", "emqttd", 1_250_000), run("fanin", "emqttd", 870_000, { lost: 12_000 })])
    assert.notInclude(pageSection(frame), "fanin")
    assert.notInclude(terminalReport(frame), "870,000")
    assert.include(terminalReport(frame), "not counted: fanin, emqttd, run 1: lost 12,000")
  })
})

describe("a run with all brokers", () => {
  const figures = { emqttd: 200, base: 800, flashmq: 400, rabbitmq: 100, floor: 900 }
  const frame: Frame = {
    brokers: Object.keys(figures).map((id) => ({ id, title: id })),
    scenarios: [scenarioNamed("durable"), scenarioNamed("workers-qos1")],
    rows: Object.entries(figures).map(([id, messages]) => run("durable", id, messages)),
    setup: ""
  }

  it("counts neither the other build nor the floor as a peer", () => {
    assert.include(pageSection(frame), "| 200 | 800 | 400 | 100 | 900 | 0.50 × | 0.25 × |")
  })

  it("compares workers with one process only if no peer ran, and never in the chart", () => {
    const rows = [run("qos1", "emqttd", 400), run("workers-qos1", "emqttd", 200)]
    assert.include(pageSection({ ...frame, rows }), "| 0.50 × `qos1` |")
    assert.notInclude(chart({ ...frame, rows }), "×")
    assert.include(pageSection({ ...frame, rows: [...rows, run("workers-qos1", "flashmq", 100)] }), "| 2.00 × |")
  })

  it("draws half and twice equally long, on both sides of the axis", () => {
    const bars = [...chart(frame).matchAll(/class="(ahead|behind)" x="(\d+)" y="\d+" width="(\d+)"/g)]
    assert.deepEqual(bars.map((bar) => bar.slice(1)), [["behind", "510", "125"], ["ahead", "635", "125"]])
    assert.match(chart(frame), /to flashmq in memory.*0\.50 ×.*to rabbitmq on disk.*2\.00 ×/s)
  })

  it("quotes no run in which the broker did not acknowledge all stored messages", () => {
    const rows = [run("offline", "emqttd", 0, { store_per_s: 500, store_acked: 0 })]
    assert.notInclude(pageSection({ ...frame, scenarios: [scenarioNamed("offline")], rows }), "500")
  })
})

it("a section names its release and its machine only if they are not those of the page", () => {
  const other = originOn("All figures are of emqttd 0.0.1 on a toaster.", "make bench")
  const conditions = /with (emqttd \S+ on .*)\.$/.exec(other)?.[1]
  assert.include(conditions, hardware())
  assert.strictEqual(originOn(`All figures are of ${conditions}.`, "make bench"), "Measured by `make bench`.")
})

describe("the README's table of speed", () => {
  const sectionOf = (target: string) => readSection("reference/benchmarks.md", target)

  it("has the figures of the manual", () => {
    assert.strictEqual(readSection("../README.md", summaryTarget), summary(sectionOf))
  })

  it("is not written if a table lacks its row", () => {
    assert.throws(() => summary((target) => sectionOf(target).replaceAll("`idle`", "`other`")), /lacks .* for idle/)
  })
})

describe("a written section", () => {
  const page =
    "before\n<!-- written by make bench -->\nold\n<!-- end -->\nafter\n<!-- written by make other -->\n<!-- end -->\n"

  it("replaces only the text between its marks", () => {
    assert.equal(
      withSection(page, "bench", "new"),
      "before\n<!-- written by make bench -->\n\nnew\n\n<!-- end -->\nafter\n<!-- written by make other -->\n<!-- end -->\n"
    )
  })

  it("refuses a page without the marks", () => {
    assert.throws(() => withSection(page, "bench-costs", "new"), /bench-costs/)
  })
})
