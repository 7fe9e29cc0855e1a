/**
 * Multiplies time-outs, because machines differ 3 to 5 times in speed. A test that passes must take equally long with
 * every factor, so never apply it to a sleep, or to a timer that the test expects to expire.
 */
export const timeFactor: number = Number(process.env['MUSTER_TEST_TIME_FACTOR'] ?? '1')
