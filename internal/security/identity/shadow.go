package identity

// TeeSecretFile exists only on a shadow. It holds the HS256 secret for the tokens of mirrored clients.
const TeeSecretFile = "tee-secret"
