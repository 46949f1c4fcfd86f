// Lets the commands of other features write the files of a client certificate.
export { hasClientFiles, onFile, saveClientFiles } from "./clientFiles.ts"
