// Imports the engine's other modules, so that the build fails if the product loses one.
import FaultyIO
import Memory
import PosixIO
import Raft
import SegmentedLog
import SimulatedIO
import UringIO
