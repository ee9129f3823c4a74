// Imports the engine's other modules, so that the build fails if the product loses one.
import AccessControl
import Broker
import Cluster
import ConsumerGroups
import FaultyIO
import GroupService
import KeyValue
import Memory
import PosixIO
import Raft
import Records
import ReplicatedStore
import SegmentedLog
import SimulatedIO
import StrataNode
import UringIO
