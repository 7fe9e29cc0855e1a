// Makes the property tests draw the same cases in every run with the same MUSTER_TEST_SEED.
import fc from 'fast-check'

fc.configureGlobal({ ...fc.readConfigureGlobal(), seed: Number(process.env['MUSTER_TEST_SEED']) })
