// The page of benchmarks: which runs count, and that a written section leaves the text around it alone.
import { assert, describe, it } from "@effect/vitest"
import { type Frame, pageSection, terminalReport } from "../../scripts/bench/report.ts"
import { scenarioNamed } from "../../scripts/bench/scenarios.ts"
import { withSection } from "../../scripts/bench/writtenSection.ts"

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
  setup: [["date", "today"]]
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
      setup: []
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
