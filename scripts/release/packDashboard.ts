// Prints the files of the dashboard as JSON. compile.ts puts them into the executable.
import { dashboardFiles } from "../../src/web/dashboard/dashboardFiles.ts"

console.log(JSON.stringify(await dashboardFiles()))
