// A process with a store of its own: opens the file that it is given, and for each number that it reads commits a batch of that number.
// A negative number acknowledges the messages of that batch, and 0 does all maintenance.
// Prints one line of JSON each: what came of it.
import { Effect } from "effect"
import * as readline from "node:readline"
import { openSqlite } from "../../../src/store/sqlite/SqliteEngine.ts"
import { changes, delivery, message, session } from "../rows.ts"

const respond = (value: unknown) => Effect.sync(() => console.log(JSON.stringify(value)))

const lines: Array<string> = []
let wake = () => {}
readline.createInterface({ input: process.stdin }).on("line", (line) => {
  lines.push(line)
  wake()
})
const next = Effect.callback<string>((resume) => {
  const take = () => {
    const line = lines.shift()
    if (line !== undefined) resume(Effect.succeed(line))
    return line !== undefined
  }
  if (!take()) wake = take
})

const deliveriesOfBatch = 50

await Effect.runPromise(
  Effect.gen(function* () {
    const engine = yield* openSqlite({
      file: process.argv[2] ?? "",
      durability: "fsync",
      log: (level, text) => console.log(JSON.stringify({ level, text }))
    })
    yield* respond({ opened: true })
    while (true) {
      const number = Number(yield* next)
      const numbers = Array.from(
        { length: deliveriesOfBatch },
        (_, index) => Math.abs(number) * deliveriesOfBatch + index
      )
      const batch = number < 0
        ? changes({ deliveriesDone: numbers.map((sequence) => ({ session: 1, sequence })) })
        : changes({
          sessions: [session(1)],
          messages: numbers.map((one) => message(one)),
          deliveries: numbers.map((one) => delivery(1, one, one))
        })
      const work = number === 0 ? Effect.repeat(engine.tidy, { while: (more) => more }) : engine.commit(batch, number)
      yield* Effect.matchEffect(Effect.asVoid(work), {
        onSuccess: () => respond({ committed: number }),
        onFailure: ({ kind, message: text }) => respond({ failed: number, kind, text })
      })
    }
  }).pipe(
    Effect.scoped,
    Effect.catch(({ kind, message: text }) => respond({ kind, text }))
  )
)
process.exit(0)
