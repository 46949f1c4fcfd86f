// Decides which files a part of the tests has. The Makefile names the part in TEST_PART.
import * as fs from "node:fs"
import * as path from "node:path"
import { denoTests, denoTestsOfRelease } from "./denoTests.ts"
import { longTests } from "./longTests.ts"
import {
  installationTest,
  kafkaFailoverTest,
  kafkaTests,
  libraryTests,
  platformTests,
  releaseTests
} from "./releaseTests.ts"

export const root = path.resolve(import.meta.dirname, "../..")

/** The files in `test/` that import test/support/releaseCheck.ts. */
export const usersOfReleaseCheck = (): Array<string> =>
  fs.readdirSync(path.join(root, "test"), { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(".ts"))
    .map((file) => `test/${file}`)
    .filter((file) => /^import .*\/releaseCheck\.ts"$/m.test(fs.readFileSync(path.join(root, file), "utf8")))

const all = ["test/**/*.test.ts"]
const notInCi = [...releaseTests, ...libraryTests, ...platformTests, kafkaFailoverTest, installationTest]

export const filesOfPart = (part: string | undefined): { include: Array<string>; exclude: Array<string> } => {
  switch (part) {
    case undefined:
      return { include: all, exclude: [] }
    case "short":
      return { include: all, exclude: [...longTests, ...notInCi] }
    case "long":
      return { include: longTests, exclude: notInCi }
    case "deno":
      return { include: denoTests, exclude: [] }
    case "release":
      return { include: [...releaseTests, ...usersOfReleaseCheck()], exclude: [] }
    case "platforms":
      return { include: platformTests, exclude: [] }
    case "kafka":
      return { include: kafkaTests, exclude: [] }
    case "installation":
      return { include: [installationTest], exclude: [] }
    case "libraries":
      return { include: libraryTests, exclude: [] }
    case "deno-release":
      return { include: denoTestsOfRelease, exclude: denoTests }
    default:
      throw new Error(`TEST_PART=${part}: there is no such part`)
  }
}
