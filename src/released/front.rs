//! The items of `raftmq::front`.

pub use raftmq_grpc::{Proxy, ProxyError};

pub mod grpc {
    pub use raftmq_grpc::{
        CertificateError, CertificateFiles, FrontEnd as Front, Options, Security, Server,
        Signatures, serve, serve_with,
    };

    pub mod wire {
        pub use raftmq_grpc::wire::{
            AckMessageEntry, AckMessageRequest, AckMessageResponse, AckMessageResultEntry, Address,
            AddressScheme, Answered, Assignment, Backoff, Broker, ChangeInvisibleDurationRequest,
            ChangeInvisibleDurationResponse, ClientType, Code, Command, CustomizedBackoff,
            DeadLetterQueue, Digest, DigestType, Duration, Encoding, EndTransactionRequest,
            EndTransactionResponse, Endpoints, ExponentialBackoff, FilterExpression, FilterType,
            ForwardMessageToDeadLetterQueueRequest, ForwardMessageToDeadLetterQueueResponse,
            HeartbeatRequest, HeartbeatResponse, LiteAction, Message, MessageQueue, MessageType,
            Metric, NotifyClientTerminationRequest, NotifyClientTerminationResponse,
            NotifyUnsubscribeLite, OffsetKind, OffsetOption, Permission, PubSub, Publishing,
            QueryAssignmentRequest, QueryAssignmentResponse, QueryRouteRequest, QueryRouteResponse,
            RecallMessageRequest, RecallMessageResponse, ReceiveMessageRequest,
            ReceiveMessageResponse, Received, RecoverOrphanedTransaction, Resource, RetryPolicy,
            SERVICE, SendMessageRequest, SendMessageResponse, SendResultEntry, Settings, Status,
            Subscription, SubscriptionEntry, SyncLiteSubscriptionRequest,
            SyncLiteSubscriptionResponse, SystemProperties, TelemetryCommand, Timestamp,
            TransactionResolution, TransactionSource, UserAgent,
        };
    }
}
