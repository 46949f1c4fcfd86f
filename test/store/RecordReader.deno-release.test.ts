import { Buffer } from "node:buffer"
import { expect, it } from "vitest"
import { RecordReader } from "../../src/store/records/RecordReader.ts"
import { RecordWriter } from "../../src/store/records/RecordWriter.ts"

it("reads each text as it was written, also among more texts than it remembers", () => {
  const texts = ["", "\0", "ä", "x".repeat(65), ...Array.from({ length: 3_000 }, (_, at) => `p${at}`)]
    .flatMap((text) => [text, text])
  const to = new RecordWriter()
  for (const text of texts) to.text(text)
  const from = new RecordReader(to.finish())
  expect(texts.map(() => from.text())).toEqual(texts)
})

it("copies data out of a Buffer", () => {
  const bytes = Buffer.of(1, 0, 0, 0, 7)
  const data = new RecordReader(bytes).data()
  bytes.fill(0)
  expect([...data]).toEqual([7])
})
