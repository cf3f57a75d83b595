// The texts of the story of a lease.
import type { leases as english } from '../en/leases.ts'
import type { Translation } from '../translation.ts'

export const leases: Translation<typeof english> = {}
