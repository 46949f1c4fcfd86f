// The texts of states, outages and the export of a chart.

export const chartTexts = {
  noValueThen: "No value at this time.",
  alsoSeen: (states: ReadonlyArray<string>) => `also ${states.join(", ")}`,
  otherStates: "(other)"
} as const
