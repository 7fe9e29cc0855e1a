// Installs what the tests of CI need, as root on Debian. With `--long`, also for those of `npm run test:long`.
import { providePodTools } from '../src/lab/pod-tools.ts'
import {
  longTestPackages,
  provideHelm,
  provideMinio,
  provideNtfy,
  providePackages,
  provideRestic,
  testPackages,
} from '../test/support/tools.ts'

await providePackages({ ...testPackages, ...(process.argv.includes('--long') ? longTestPackages : {}) })
await provideHelm()
await provideMinio()
await provideNtfy()
await provideRestic()
await providePodTools(console.log)
