// A guide whose shell has the stand-in for `docker compose` (docker.sh).
import { sourceProgram } from "../../../support/brokerCommand.ts"
import { Guide } from "./Guide.ts"

const inShell = (file: string): string => {
  const { args, command } = sourceProgram(file)
  return [command, ...args].map((word) => `'${word}'`).join(" ")
}

export const withDocker = async (page: string): Promise<Guide> => {
  const guide = new Guide(page)
  await guide.shell(`
    compose_service() { ${inShell("test/product/docs/guides/composeService.ts")}; }
    source "$REPOSITORY/test/product/docs/guides/docker.sh"`)
  return guide
}
