// Installs what the tests of CI need, as root on Debian. With `--long`, also for those of `npm run test:long`.
import { longTestPackages, provideTestTools } from '../test/support/tools.ts'

await provideTestTools(process.argv.includes('--long') ? longTestPackages : {})
