export { openRunDirectory as setup } from "../support/runDirectory.ts"
