# Written by packaging/set-address. Until then there is no address, and mail goes nowhere.
ADDRESS :=
MAINTAINER := The Fence project <fence@fence.invalid>
