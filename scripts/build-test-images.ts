// Builds images of the machine tests in advance, so that no test has to wait for them: those named, or else all.
import { isoOf, variantNames } from '../test/vm/support/images.ts'

const named = process.argv.slice(2)
for (const name of variantNames) if (named.length === 0 || named.includes(name)) isoOf(name)
