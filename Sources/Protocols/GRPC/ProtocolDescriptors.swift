// The descriptors of this module's .proto files, for gRPC server reflection.
import EmbeddedFiles

/// The compiled .proto files.
public enum ProtocolDescriptors {
    /// A serialized `google.protobuf.FileDescriptorSet` in which each file follows its imports.
    public static var fileSet: [UInt8] { EmbeddedFiles.descriptors }
}
