# A site that is restored into an empty directory does not get what the hub has queued for it, and the old queue goes on filling.
breaks stored|session|heard-by-group|drained|ends-on-retained|dropped-for-cause
needs rebuild name=shop|depot|plant

site depot
device D0 at=depot qos=2 subject=a.>
backup depot
rebuild depot
send a.x qos=1
