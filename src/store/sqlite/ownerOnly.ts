// Creates database files before SQLite does. SQLite would make them readable for everybody, and would follow a symbolic
// link at their path. Its log needs no such care, because it gets the owner and permissions of the database.
import { checkDataFile, createDataFile } from "../../platform/dataFiles.ts"

/**
 * Creates an empty file if there is none. SQLite treats it as a new database. Fails if the path is a link of another
 * user.
 */
export const ownerOnly = (file: string): void => {
  checkDataFile(file)
  createDataFile(file)
}
