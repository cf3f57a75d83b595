// The texts of the overview of a node's connections.

export const overview = {
  title: 'Connections',
  starting: 'Starting the capture…',
  empty: 'None yet. Repeat what fails, and it appears here.',
  totals: (connections: number, failures: number) => `${connections} seen, ${failures} failed`,
  behind: 'The capture does not keep up, and may miss connections. Use a filter in a terminal of the node:',
  connection: 'Client → service',
  verdict: 'Verdict',
  figures: {
    count: 'Count',
    failed: 'Failed',
    roundTrip: 'Round trip',
    retransmitted: 'Retransmitted',
    wait: 'Longest wait',
  },
  showPath: 'Show its path',
  allRows: (count: number) => `Show ${count} rows`,
  fewerRows: 'Show fewer rows',
}
