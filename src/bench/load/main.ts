// The program that generates the loads of `bench`. Its first argument selects `blast`, `requests` or `resident`.
import { blastMain } from './blast.native.ts'
import { runRequests } from './requests.native.ts'
import { runResident } from './resident.native.ts'

const [load, ...words] = process.argv.slice(2)
try {
  if (load === 'blast') process.exitCode = blastMain(words)
  else if (load === 'requests') console.log(JSON.stringify(runRequests(words, () => console.error('ready'))))
  else await runResident()
} catch (error) {
  console.error((error as Error).message)
  process.exitCode = 1
}
