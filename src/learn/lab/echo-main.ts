// A program that sends one series of echo requests and prints its result, for member-echo.ts.
import { echo } from '../../host/echo.ts'

const [address = '', options = ''] = process.argv.slice(2)
console.log(JSON.stringify(await echo(address, JSON.parse(options))))
