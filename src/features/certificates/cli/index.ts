// What the commands of other features use to write the files of a client certificate.
export { hasClientFiles, onFile, saveClientFiles } from "./clientFiles.ts"
