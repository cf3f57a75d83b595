// The texts of the tour.
import type { tour as english } from '../en/tour.ts'
import type { Translation } from '../translation.ts'

export const tour: Translation<typeof english> = {}
