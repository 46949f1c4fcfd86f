// Creates database files before SQLite does. SQLite would create them readable for everybody and follow a link at the
// path. SQLite gives its log the owner and permissions of the database.
import { checkDataFile, createDataFile } from "../../platform/dataFiles.ts"

/**
 * Creates an empty file if there is none. SQLite treats it as a new database. Fails if the path is a link of another
 * user.
 */
export const ownerOnly = (file: string): void => {
  checkDataFile(file)
  createDataFile(file)
}
