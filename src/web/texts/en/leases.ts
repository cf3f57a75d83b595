// The texts of the story of a lease.

export const leases = {}
