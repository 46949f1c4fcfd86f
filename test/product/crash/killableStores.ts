// Stores whose process can be killed at a chosen step, so that compaction.long.test.ts needs no timing. With SQLite a step
// is a write or a sync, and with PostgreSQL it is a piece of data for the server.
import * as fs from "node:fs"
import * as net from "node:net"
import * as path from "node:path"
import { EmqttdProcess, type Ended } from "../../cli/EmqttdProcess.ts"
import { type MoreRows, writePostgres2, writeSqlite2 } from "../../support/formats/format2.ts"
import type { PostgresDatabase } from "../../support/PostgresServer.ts"
import { RecordedDisk, someSectors } from "./RecordedDisk.ts"

export interface KillableStore {
  /** The file or the address. */
  readonly location: string
  readonly writeFormat2: (moreRows: MoreRows) => void
  /** Runs compaction.ts with this input until it ends, or until it is killed at the given step. */
  readonly run: (input: string, killAt?: number) => Promise<Ended & { readonly steps: number }>
}

const program = "test/product/crash/compaction.ts"

/** Half of the kills are power cuts, unless there is a copy: the recorder does not see how that is written. */
export const killableSqlite = (folder: string, random: (below: number) => number): KillableStore => {
  const data = path.join(folder, "data")
  const disk = new RecordedDisk(data, folder)
  const location = path.join(data, "store.sqlite")
  return {
    location,
    writeFormat2: (moreRows) => writeSqlite2(data, moreRows),
    run: async (input, killAt) => {
      disk.begin()
      if (killAt !== undefined) disk.killAt(killAt)
      const ended = await new EmqttdProcess([location], { program, input, environment: disk.environment }).ended
      if (random(2) === 0 && !JSON.parse(input).keepsCopy) disk.cutPower(someSectors(random))
      return { ...ended, steps: disk.steps }
    }
  }
}

let schemas = 0

/** The process reaches the server through a relay. The server still gets the data of the last step. */
export const killablePostgres = (folder: string, server: PostgresDatabase): KillableStore => {
  const schema = `killed_${++schemas}`
  const location = server.url(schema)
  const relayed = new URL(location)
  const socketName = ".s.PGSQL.5432"
  const serverSocket = path.join(relayed.searchParams.get("host") ?? "", socketName)
  relayed.searchParams.set("host", folder)
  return {
    location,
    writeFormat2: (moreRows) => writePostgres2(server, schema, moreRows),
    run: async (input, killAt) => {
      let steps = 0
      const relay = net.createServer((near) => {
        const far = net.connect(serverSocket)
        far.on("data", (chunk) => near.write(chunk))
        near.on("data", (chunk) => {
          if (steps === killAt) return
          far.write(chunk)
          if (++steps === killAt) child.kill()
        })
        // A killed process resets its connections.
        near.on("error", () => {}).on("close", () => far.end())
        far.on("error", () => {}).on("close", () => near.destroy())
      })
      fs.rmSync(path.join(folder, socketName), { force: true })
      await new Promise<void>((resolve) => relay.listen(path.join(folder, socketName), resolve))
      const child = new EmqttdProcess([relayed.href], { program, input })
      const ended = await child.ended
      await new Promise((resolve) => relay.close(resolve))
      return { ...ended, steps }
    }
  }
}
