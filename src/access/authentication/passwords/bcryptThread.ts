// The entry point of a thread that checks bcrypt hashes. It responds to every question once, in order.
import { compareSync } from "bcryptjs"
import { parentPort } from "node:worker_threads"
import { tryOr } from "../../../base/std/errors.ts"
import type { BcryptQuestion } from "./askBcrypt.ts"

const decoder = new TextDecoder("utf-8", { fatal: true })

/** bcryptjs needs text. Nobody can have set a password that is not valid text. */
const isRight = ({ hash, password }: BcryptQuestion): boolean =>
  tryOr(() => compareSync(decoder.decode(password), hash), false)

parentPort?.on("message", (question: BcryptQuestion) => parentPort?.postMessage(isRight(question), []))
