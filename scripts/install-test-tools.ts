// Installs the tools of the tests, as root on Debian. The arguments are further packages from test/support/tools.ts.
import { furtherPackages, provideTestTools } from '../test/support/tools.ts'

const wanted = process.argv.slice(2)
await provideTestTools(
  Object.fromEntries(Object.entries(furtherPackages).filter(([name]) => wanted.includes(name))),
)
