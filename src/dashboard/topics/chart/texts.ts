// The texts of states, outages and the export of a chart.

export const chartTexts = {
  noValueThen: "No value at this time.",
  alsoSeen: (states: ReadonlyArray<string>) => `(before that: ${states.join(", ")})`,
  mean: "mean",
  otherStates: "(other)",
  export: {
    open: "Export CSV",
    verb: "Download",
    title: "Export the chart as CSV",
    effect: "The file has every value of this range, with one column for each field.",
    style: "Numbers and separators",
    styles: {
      point: "1.5 and commas",
      comma: "1,5 and semicolons",
      semicolon: "1.5 and semicolons"
    },
    missingNode: "a node does not respond",
    incomplete: (reason: string) => `The file is saved, but it lacks values: ${reason}.`
  }
} as const
