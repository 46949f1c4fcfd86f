import { openRunDirectory } from "../support/runDirectory.ts"
import { keepTemporaryFilesInMemory } from "./keepTemporaryFilesInMemory.ts"

export const setup = (): () => void => {
  // The other parts have the kills and the faults of stores, which need the delays of a real disk.
  const removeFiles = process.env["TEST_PART"] === "short" ? keepTemporaryFilesInMemory() : undefined
  const closeRunDirectory = openRunDirectory()
  return () => {
    closeRunDirectory()
    removeFiles?.()
  }
}
