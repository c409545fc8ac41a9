package wire

// KindPartitionID is the name of a partition id in error messages.
const KindPartitionID = "partitionId"
