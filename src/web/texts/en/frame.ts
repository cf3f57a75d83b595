// The texts around the views: tabs, display settings, language.

export const frame = {
  views: {
    map: { title: 'Map', question: 'Which way does a packet take?' },
    tour: { title: 'Learn', question: 'How does an overlay network work?' },
    exercises: { title: 'Exercises', question: 'Can you find the fault?' },
    backends: { title: 'Backends', question: 'How do the backends differ?' },
    leases: { title: 'Leases', question: 'How do hosts learn of each other?' },
    journey: { title: 'Journey', question: 'What happens to a packet, step by step?' },
    why: { title: 'Why', question: 'Would a packet arrive, and if not, why?' },
    tables: { title: 'Tables', question: 'How does a host know where to send a packet?' },
    traffic: { title: 'Traffic', question: 'How much crosses the overlay, and what is dropped?' },
    topology: { title: 'Topology', question: 'How are pods and hosts connected?' },
  },
  explore: 'Explore',
  lookCloser: 'Look closer:',
  backToMap: '← Back to the map',
  kinds: { lab: 'lab', node: 'node' },
  simulation: 'playground',
  viewsLabel: 'Views',
  controlsLabel: 'Controls',
  reading: 'Reading the cluster…',
  largeText: 'Large text',
  dark: 'Dark',
  /** Empty in the original. */
  translationNote: '',
}
