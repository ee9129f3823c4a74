// Tests that start real processes run one after another: they share two cores and, some of them, fixed ports.
import SuiteTraits
import Testing

@Suite(.exclusive(minutes: 60)) struct ProcessTests {}
