# A site asks its hub for wider filters than its sessions have.

site shop
device D0 at=shop filters=1100 subject=b.>
send b.x qos=1
