// The texts of states, outages and the export of a chart.

export const chartTexts = {
  noValueThen: "No value at this time.",
  alsoSeen: (states: ReadonlyArray<string>) => `also ${states.join(", ")}`,
  otherStates: "(other)",
  export: {
    open: "Export CSV",
    verb: "Download",
    title: "Export the chart as CSV",
    effect: "The file has every value of this range, with one column for each field.",
    style: "Numbers and columns",
    styles: {
      point: "1.5, with commas between columns",
      comma: "1,5, with semicolons between columns",
      semicolon: "1.5, with semicolons between columns"
    },
    missingNode: "a node does not respond",
    incomplete: (reason: string) => `The file is saved, but it lacks values: ${reason}.`
  }
} as const
