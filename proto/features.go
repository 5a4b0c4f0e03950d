package proto

// The features that a broker lists in HELLO.
const (
	// FeatureAttributes means that the broker supports message attributes.
	FeatureAttributes = "attributes"

	// FeatureManySubscriptions means that a connection may have enough subscriptions for all its consumers.
	FeatureManySubscriptions = "many-subscriptions"

	// FeatureDecline means that the broker accepts SettlementDecline.
	FeatureDecline = "decline"
)
