// The sink for files.
import { choice, integer, size } from "../../../../config/settingCodecs.ts"
import { setting } from "../../../../config/table.ts"
import { outputPath, sinkType } from "../../settings/sinkType.ts"

export const declaration = sinkType({
  fields: {
    path: outputPath,
    format: setting("format", "File format", choice(["auto", "text", "csv"]), "auto")`
      How results are written into the file. For "file": "csv" = values are escaped as cells, and a rule without a
      template writes its fields as columns. "text" = lines of JSON or of the template. "auto" = a template is CSV if
      the path ends with .csv or .tsv, or if the template looks like "\${a},\${b}".`,
    maxFileBytes: setting("max_file_size", "Maximum file size", size("64KiB", "1TiB"), "100MiB")`
      A new file begins at this size, {range}, and each day. The old file gets the date in its name.`,
    maxFiles: setting("max_files", "Files to keep", integer(0, 10_000), 0)`
      How many files stay on the disk, {range}. Above this number, the oldest file is deleted. 0 = all files stay.`
  },
  form: { usual: { path: "results.jsonl" } }
})
