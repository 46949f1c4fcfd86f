import { assert, it } from "vitest"
import { SetOnce, Signal } from "../../../src/base/std/hooks.ts"

it("a second listener does not replace the first", () => {
  const [signal, heard] = [new Signal<[number]>(), new Array<string>()]
  for (const name of ["a", "b"]) signal.listen((value) => heard.push(`${name}${value}`))
  signal.emit(1)
  assert.deepStrictEqual(heard, ["a1", "b1"])
})

it("a second part fails, and the first one stays", () => {
  const part = new SetOnce<string>()
  part.set("first")
  assert.throws(() => part.set("second"), /a part is set once/)
  assert.strictEqual(part.value, "first")
})
